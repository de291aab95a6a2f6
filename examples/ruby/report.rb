# frozen_string_literal: true

# SPDX-License-Identifier: Apache-2.0

require_relative 'holdfast'

Holdfast.with_lock('report', wait: 30) do |hold|
  # Do the work here, and check the lock before each write.
  puts "writing with token #{hold.token}" if hold.held?
end
