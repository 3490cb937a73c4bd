"""A redis-py client that records which of its writes were acknowledged.

writer.py <write|check|delete> <plain|sentinel|cluster> <host:port,...> [CA file]
"""
import itertools, os, sys, time
import redis

action, mode, addresses, *ca = sys.argv[1:]
nodes = [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]
options = dict(username="admin", password=os.environ["FLOTILLA_PASSWORD"], socket_timeout=10)
if ca:
    options.update(ssl=True, ssl_ca_certs=ca[0])
if mode == "sentinel":
    client = redis.Sentinel(nodes, sentinel_kwargs=options, **options).master_for("mymaster")
elif mode == "cluster":
    client = redis.RedisCluster(startup_nodes=[redis.cluster.ClusterNode(*node) for node in nodes], **options)
else:
    client = redis.Redis(*nodes[0], **options)

if action == "write":
    with open(f"/root/{mode}.log", "a", buffering=1) as log:
        for number in itertools.count():
            try:
                client.set(f"{mode}:{number}", number)
                print(number, file=log)
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                print(number, repr(error), flush=True)
            time.sleep(0.25)

with open(f"/root/{mode}.log") as log:
    numbers = log.read().split()
if action == "delete":
    assert client.delete(f"{mode}:{numbers[0]}") == 1
else:
    lost = [number for number in numbers if client.get(f"{mode}:{number}") != number.encode()]
    print(f"{mode} client: {len(numbers)} of {int(numbers[-1]) + 1} writes acknowledged, {len(lost)} lost", *lost)
    sys.exit(len(lost) > 0)
