# frozen_string_literal: true

# SPDX-License-Identifier: Apache-2.0

require_relative 'grpc_lock'

$stdout.sync = true
address = ENV.fetch('HOLDFAST_ADDRESS', '127.0.0.1:7420')
stub = Holdfast::V1::LockService::Stub.new(address, :this_channel_is_insecure)
# Lets a daemon on this Linux host free the key as soon as this process ends.
process = { pid: Process.pid, pid_namespace: File.stat('/proc/self/ns/pid').ino,
            boot_id: File.read('/proc/sys/kernel/random/boot_id') }

with_lock(stub, key: 'report', wait: { seconds: 30 }, process:) do |token, held|
  Integer(ARGV.fetch(0, 3)).times do
    abort 'the lock was lost' unless held.call
    puts "writing with token #{token}"
    sleep 0.1
  end
end
