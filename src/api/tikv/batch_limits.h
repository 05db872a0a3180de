#pragma once

#include <cstddef>

#include "base/quota.h"

namespace rutile::rpc {

// The memory limits of BatchCommands streams, in bytes unless noted. A stream that holds nothing
// may exceed a node-wide limit, so that one client cannot block the others.
struct BatchLimits {
  // The commands in progress. These limits are below the point where a region reports ServerIsBusy
  // (see ReplicaOptions), because reading more slowly is better than rejecting.
  std::size_t stream_commands = std::size_t{16} << 20;
  std::size_t node_commands = std::size_t{32} << 20;
  // The responses that clients have not read yet. Above these limits, reads are deferred.
  std::size_t stream_responses = std::size_t{32} << 20;
  std::size_t node_responses = std::size_t{256} << 20;
  // The deferred reads. At this limit, the server stops reading from the stream. A message that
  // arrives in parts must be read to its end, so it may defer the same amount again. Its reads
  // beyond that are rejected.
  std::size_t deferred = std::size_t{16} << 20;
  std::size_t node_deferred = std::size_t{256} << 20;
  // One response. A larger one is replaced with an error. The store has its own, lower limit.
  std::size_t response = std::size_t{1} << 30;
  // Commands that are already in progress can exceed the limits for responses. From this total on,
  // a stream that is over its own limit gets ServerIsBusy in place of each large response. At
  // twice this total, every stream does.
  std::size_t node_responses_hard = std::size_t{512} << 20;
  // The number of commands in one message. None can be answered before the IDs at the message's end
  // arrive.
  std::size_t message_commands = 500'000;
  // Responses are packed into one message up to this size.
  std::size_t message = std::size_t{1} << 20;
};

// The memory that all BatchCommands streams of a node hold.
struct BatchQuotas {
  explicit BatchQuotas(const BatchLimits& limits)
      : commands(limits.node_commands),
        responses(limits.node_responses),
        deferred(limits.node_deferred) {}
  MemoryQuota commands;
  MemoryQuota responses;
  MemoryQuota deferred;
};

}  // namespace rutile::rpc
