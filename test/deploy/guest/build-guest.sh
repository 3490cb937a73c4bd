#!/bin/bash
# Builds in the current directory: the guest's kernel (vmlinuz), its disk (disk.raw) and its SSH key (key),
# and the layer that stands in for the image debian:12-slim (slim.tar). Needs root, and Debian's packages.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

bootstrap() {
  debootstrap --variant=minbase "$1" "$2"
  # No package may start its service on this machine.
  printf '#!/bin/sh\nexit 101\n' > "$2/usr/sbin/policy-rc.d"
  chmod +x "$2/usr/sbin/policy-rc.d"
  echo force-unsafe-io > "$2/etc/dpkg/dpkg.cfg.d/unsafe-io"
  cp /etc/hosts "$2/etc/hosts"
  chroot "$2" apt-get update
}

# The guest has no network, so the Dockerfile's apt-get finds its packages in a directory of the image.
bootstrap bookworm slim
chroot slim apt-get clean
chroot slim apt-get install -y --download-only --no-install-recommends ca-certificates curl openssl
mkdir slim/packages
mv slim/var/cache/apt/archives/*.deb slim/packages
(cd slim/packages && dpkg-scanpackages . > Packages)
echo 'deb [trusted=yes] file:/packages ./' > slim/etc/apt/sources.list
truncate -s 0 slim/etc/{hosts,resolv.conf}
tar -cf slim.tar -C slim --exclude='./var/lib/apt/lists/*' --exclude='./var/cache/apt/*.bin' \
  --exclude='./usr/share/'{doc,info,locale}'/*' .

bootstrap trixie root
chroot root apt-get install -y --no-install-recommends linux-image-cloud-amd64 initramfs-tools systemd-sysv dbus \
  openssh-server iproute2 iptables conntrack procps curl openssl ca-certificates apparmor redis-tools python3-redis \
  docker.io docker-cli docker-buildx docker-compose containernetworking-plugins
chroot root apt-get clean

ssh-keygen -q -t ed25519 -N '' -C guest -f key
install -D -m 600 key.pub root/root/.ssh/authorized_keys
echo db1 > root/etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 db1.example db1\n' > root/etc/hosts
echo 'nameserver 127.0.0.1' > root/etc/resolv.conf
mkdir -p root/etc/docker
echo '{ "ip6tables": false }' > root/etc/docker/daemon.json

# Under emulation, udev and networkd time out. One unit does what the tests need of them.
units=root/etc/systemd/system
cat > $units/guest.service <<END
[Unit]
Before=ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/sbin/modprobe -a virtio_net virtio_blk
ExecStart=/bin/sh -ec 'ip addr add 10.0.2.15/24 dev eth0; ip link set eth0 up; mount -o ro /dev/vda /mnt'
[Install]
WantedBy=multi-user.target
END
chroot root systemctl enable guest.service
chroot root systemctl disable docker.service docker.socket containerd apt-daily.timer apt-daily-upgrade.timer
for unit in getty.target {fstrim,dpkg-db-backup}.timer {apparmor,ldconfig,modprobe@}.service \
  systemd-{networkd,udevd-control,udevd-kernel}.socket systemd-{networkd,networkd-wait-online,network-generator}.service \
  systemd-{udevd,udev-trigger,udev-load-credentials,logind,journal-catalog-update,hwdb-update,binfmt,sysusers}.service; do
  ln -sf /dev/null $units/$unit
done

cp root/boot/vmlinuz-* vmlinuz
mke2fs -q -t ext4 -d root disk.new 20G
rm -r --one-file-system root slim
mv disk.new disk.raw
