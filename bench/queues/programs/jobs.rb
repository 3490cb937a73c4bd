# The Sidekiq program of the benchmark. libraries.ts describes what it does.
require "sidekiq"
require "./sidekiq_settings"

Redis.silence_deprecations = true

def record(event, id)
  File.write("sidekiq.events", "#{event} #{id}\n", mode: "a")
end

class Job
  include Sidekiq::Worker

  def perform(id)
    record("ran", id)
  end
end

# Observes the replies of pops, and changes nothing.
Redis.prepend(Module.new do
  def brpop(*)
    super.tap { |reply| record("received", reply[1][/job-\d+/]) if reply }
  end
end)

if $PROGRAM_NAME == __FILE__
  ids = (1..).each
  $stdin.each_line(chomp: true) do |queue|
    id = "job-#{ids.next}"
    Job.set(queue: queue).perform_async(id)
    record("acknowledged", id)
  # The Redis library does not wrap the error of a connection that is reset while it opens.
  rescue Redis::BaseError, Errno::ECONNRESET => error
    warn error.inspect
    sleep 0.2
    retry
  end
end
