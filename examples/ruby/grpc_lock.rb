# frozen_string_literal: true

# SPDX-License-Identifier: Apache-2.0

# A lock on gRPC's generated stubs. See docs/grpc.md.

require 'google/protobuf/well_known_types'
require 'holdfast/v1/lock_services_pb'

def now = Process.clock_gettime(Process::CLOCK_BOOTTIME)

# Yields the fencing token, and a lambda that says whether the lock is still held.
def with_lock(stub, **fields)
  sent = deadline = now
  call = stub.hold(Holdfast::V1::HoldRequest.new(**fields), return_op: true)
  events = Queue.new
  Thread.new do
    call.execute.each do |response|
      deadline = sent + response.validity.to_f
      events << response if response.event == :HOLD_EVENT_GRANTED
    end
  rescue GRPC::BadStatus => e
    events << e # After the grant this changes nothing: the last deadline still applies.
  end
  grant = events.pop
  raise grant if grant.is_a?(Exception) # GRPC::Aborted if the key is locked

  yield grant.fencing_token, -> { now < deadline }
ensure
  release(stub, grant.handle) if grant.is_a?(Holdfast::V1::HoldResponse)
  call&.cancel
end

def release(stub, handle)
  stub.release_hold(Holdfast::V1::ReleaseHoldRequest.new(handle:), deadline: Time.now + 5)
rescue GRPC::BadStatus
  nil # The lock has already ended, or ends within one lease.
end
