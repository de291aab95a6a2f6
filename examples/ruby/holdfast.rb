# frozen_string_literal: true

# SPDX-License-Identifier: Apache-2.0

require 'json'
require 'net/http'
require 'openssl'
require 'securerandom'

# Locks that the daemon renews for this process, through POST /v1/hold. Needs Ruby 3.1.
#
# HOLDFAST_URL is http://HOST:PORT or https://HOST:PORT. HOLDFAST_TLS_CA and HOLDFAST_AUTH_TOKEN are optional.
module Holdfast
  CONNECT_TIMEOUT = 5
  RESPONSE_TIMEOUT = 10

  class Error < StandardError; end
  # The key was still locked when the wait ended.
  class Busy < Error; end
  # No daemon could serve the request. That says nothing about the key.
  class Unavailable < Error; end
  # The lock ended before the block did.
  class Lost < Error; end

  # Yields a Hold, releases it, and returns the block's value. +wait+ is in seconds, and +fields+ are
  # further fields of the request, such as max_hold: '10m'. A release that fails raises nothing.
  def self.with_lock(key, wait: 30, **fields)
    hold = Hold.new(key, fields)
    hold.acquire(wait)
    result = yield hold
    hold.release ? result : raise(Lost, "the lock on #{key.inspect} was lost")
  ensure
    hold&.release
  end

  def self.now
    Process.clock_gettime(defined?(Process::CLOCK_BOOTTIME) ? Process::CLOCK_BOOTTIME : Process::CLOCK_MONOTONIC)
  end

  # Requests to the daemon.
  module Api
    ERRORS = { '408' => Unavailable, '410' => Lost, '429' => Unavailable, '502' => Unavailable,
               '503' => Unavailable, '504' => Unavailable, 'BUSY' => Busy, 'WAIT_EXPIRED' => Busy }.freeze
    NETWORK_ERRORS = [IOError, SystemCallError, SocketError, OpenSSL::SSL::SSLError, Net::HTTPBadResponse,
                      Net::OpenTimeout, Net::ReadTimeout, Net::WriteTimeout].freeze

    class << self
      # Yields a successful response before its body is read, and its connection.
      def post(path, fields, headers, timeout)
        url = URI(ENV.fetch('HOLDFAST_URL', 'http://127.0.0.1:7422'))
        connect(url, timeout) do |http|
          http.request_post("/v1/#{path}", fields.to_json, common_headers(url).merge(headers)) do |response|
            raise error_of(response) unless response.code == '200'

            yield response, http if block_given?
          end
        end
      rescue *NETWORK_ERRORS => e
        raise Unavailable, "no response to /v1/#{path}: #{e.message}"
      end

      # Repeats the block, with the attempt's number, while it is Unavailable. The last attempt begins after +seconds+.
      def retrying(seconds)
        deadline = Holdfast.now + seconds
        (0..).each do |attempt|
          last = Holdfast.now >= deadline
          return yield attempt
        rescue Unavailable
          raise if last

          sleep [0.02 * (2**attempt), 1].min * rand(0.5..1.0)
        end
      end

      private

      def connect(url, timeout, &)
        tls = { use_ssl: url.scheme == 'https', ca_file: ENV.fetch('HOLDFAST_TLS_CA', nil) }
        Net::HTTP.start(url.hostname, url.port, nil, open_timeout: CONNECT_TIMEOUT, read_timeout: timeout, **tls, &)
      end

      def common_headers(url)
        token = ENV.fetch('HOLDFAST_AUTH_TOKEN', '').strip
        unless token.empty? || url.scheme == 'https' || url.hostname.match?(/\A(localhost|127[\d.]+|::1)\z/)
          raise Error, 'HOLDFAST_AUTH_TOKEN needs TLS or loopback'
        end

        { 'Content-Type' => 'application/json', 'Accept-Encoding' => 'identity',
          'Authorization' => ("Bearer #{token}" unless token.empty?) }.compact
      end

      def error_of(response)
        problem = response.content_type == 'application/problem+json' ? JSON.parse(response.body) : {}
        kind = ERRORS[problem['reason']] || ERRORS[response.code] || Error
        kind.new(problem['detail'] || "status #{response.code}")
      rescue JSON::ParserError
        Unavailable.new("the response with status #{response.code} was cut off")
      end
    end
  end

  # One lock. A thread reads its response. Any thread may call #held? and #token.
  class Hold
    # The fencing token. Pass it to the resource that the lock protects.
    attr_reader :token

    def initialize(key, fields)
      @fields = { **fields, key:, **this_process }
      @pid = Process.pid
      @valid_until = 0
    end

    # Whether the work may go on. Call it before each write.
    def held? = !@released && @pid == Process.pid && Holdfast.now < @valid_until

    # Leaves out the handle, which is a secret.
    def inspect = "#<#{self.class} key=#{@fields[:key].inspect} token=#{token}>"

    def acquire(wait)
      deadline = Holdfast.now + wait
      idempotency_key = SecureRandom.hex
      Api.retrying([wait, CONNECT_TIMEOUT].max) do
        outcome = Queue.new
        @reader = Thread.new { read([deadline - Holdfast.now, 0].max, idempotency_key, outcome) }
        error = outcome.pop
        raise error if error
      end
    end

    # Returns whether the lock was held until now. If no daemon responds within 10 s, it warns, and the key
    # is free when its lease ends.
    def release
      return false if @pid != Process.pid # a forked child must not release
      return @held_until_release if @released

      held = held?
      @released = true
      @reader&.kill&.join
      @held_until_release = !@handle.nil? && send_release && held
    end

    private

    # Lets a daemon on this host release the lock when the process ends.
    def this_process
      { process: { pid: Process.pid, pid_namespace: File.stat('/proc/self/ns/pid').ino,
                   boot_id: File.read('/proc/sys/kernel/random/boot_id') } }
    rescue SystemCallError
      {}
    end

    def headers(idempotency_key, route) = { 'Idempotency-Key' => idempotency_key, 'Holdfast-Route' => route }

    # Pushes nil to +outcome+ with the grant, and an error when the response ends.
    def read(wait, idempotency_key, outcome)
      sent = Holdfast.now # validity counts from the attempt that was answered
      fields = { **@fields, wait: format('%.3fs', wait) }
      @route = SecureRandom.hex
      Api.post('hold', fields, headers(idempotency_key, @route), wait + RESPONSE_TIMEOUT) do |response, http|
        each_line(response) do |line|
          http.read_timeout = nil # from the grant on, only the validity limits a silence
          take(line, sent)
          outcome << nil if line['event'] == 'granted'
        end
      end
      outcome << Unavailable.new('the response ended without a grant')
    rescue StandardError => e
      outcome << e
    end

    def each_line(response)
      unread = ''.b
      response.read_body do |chunk|
        unread << chunk
        yield JSON.parse(unread.slice!(/.*\n/)) while unread.include?("\n")
      end
    rescue JSON::ParserError
      raise Error, 'the response is not JSON', cause: nil # the parser's message would quote the handle
    end

    def take(line, sent)
      @handle ||= -> { line['handle'] } # no dump shows a lambda's contents
      @token ||= line['fencing_token']
      @valid_until = sent + ((line['elapsed_ms'] + line['valid_for_ms']) / 1000.0) if line['valid_for_ms']
      @valid_until = 0 if %w[lost released].include?(line['event'])
    end

    # Returns false if the lock had ended before.
    def send_release
      idempotency_key = SecureRandom.hex
      Api.retrying(RESPONSE_TIMEOUT) do |attempt|
        route = attempt.zero? ? @route : SecureRandom.hex # the daemon that granted is the fastest, but any can release
        Api.post('release', { handle: @handle.call }, headers(idempotency_key, route), CONNECT_TIMEOUT)
        true
      rescue Lost
        attempt.positive? # an earlier attempt may have released it
      end
    rescue Error => e
      warn "Holdfast: #{e.message}; #{@fields[:key].inspect} stays locked until its lease ends"
      true
    end
  end
end
