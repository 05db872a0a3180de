#pragma once

#include <cstddef>

#include "base/quota.h"

namespace rutile::rpc {

// How much a node holds for the streams of BatchCommands, in bytes. Where a limit is of the node, a
// stream that holds nothing may go on all the same, so that nobody waits for anybody else's client.
struct BatchLimits {
  // Commands under way. Below what a region takes before it is busy (ReplicaOptions), as it is
  // better to read more slowly than to refuse.
  std::size_t stream_commands = std::size_t{16} << 20;
  std::size_t node_commands = std::size_t{32} << 20;
  // Answers that their client has not taken. Beyond, reads are put off.
  std::size_t stream_answers = std::size_t{32} << 20;
  std::size_t node_answers = std::size_t{256} << 20;
  // Reads of one stream that are put off: then it is not read from. As many again may be of a
  // message that comes in parts, and has to come to its end: more of them are refused.
  std::size_t put_off = std::size_t{16} << 20;
  std::size_t node_put_off = std::size_t{256} << 20;
  // One answer; a larger one becomes an error. The store has a limit of its own, below this one.
  std::size_t answer = std::size_t{1} << 30;
  // Commands that are already under way can exceed the limits for answers. From this total on, a
  // stream that is over its own limit gets ServerIsBusy in place of each large answer.
  std::size_t node_answers_hard = std::size_t{512} << 20;
  // Commands in one message. None can be answered before the IDs at the message's end.
  std::size_t message_commands = 500'000;
  // Answers are put into one message up to this size.
  std::size_t message = std::size_t{1} << 20;
};

// What all streams of a node hold.
struct BatchQuotas {
  explicit BatchQuotas(const BatchLimits& limits)
      : commands(limits.node_commands),
        answers(limits.node_answers),
        put_off(limits.node_put_off) {}
  MemoryQuota commands;
  MemoryQuota answers;
  MemoryQuota put_off;
};

}  // namespace rutile::rpc
