#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "raft/testing/etcd_script.h"
#include "raft/types.h"

namespace rutile::raft::testing {

// This file defines a canonical text form for what nodes do. Both the expected output of etcd's
// scripts and the behavior of our core are translated into it, so that they can be compared.
//
// The first word of a line is the node's id. The lines of one node are in chronological order, but
// the order between nodes is not recorded. The lines are:
//
//   1 lead 2 StateFollower                    a Ready reports a new role or leader
//   1 becomes candidate at term 2             or pre-candidate or leader, even between Readys
//   1 hard term 1 vote 1 commit 11            a Ready reports a new term, vote or commit index
//   1 sync                                    a vote, a term or entries must be synced
//   1 appends 1/12 "x"                        a membership change is shown as conf v2 r3
//   1 applies 1/12 "x"                        an entry is dispatched to apply
//   1 config voters=(1 2)&&(1) autoleave      the result of an applied entry or a snapshot
//   1 installs 1/11 voters=(1 2 3)            a snapshot is installed
//   1 sends 1->2 MsgApp term 1 prev 1/11 commit 11 [1/12 "x"]
//   1 gets 2->1 ...                           a message from an earlier command is delivered
//   1 loses 2->1 ...                          a message is dropped
//   1 stores term 1 vote 1 commit 11 [...]    the append thread finishes a job
//   1 counts 12 as stored                     the node accepts the completion of a write
//   1 does not count 12 as stored             the node ignores an obsolete completion
//   1 has applied [1/12 "x"]                  the apply thread finishes a job
//   1 log 1/12 "x"                            output of raft-log
//   1 is StateLeader (Voter) Term:1 Lead:1    output of raft-state
//   2 StateReplicate match=11 next=12         output of status
//   refused                                   a proposal is rejected
//
// An EtcdMessage holds the fields of a message that appear in this form.
struct EtcdMessage {
  std::string from = {};  // A node id, or the name of one of etcd's storage threads.
  std::string to = {};
  std::string type = {};
  std::uint64_t term = 0;
  LogId log = {};
  std::uint64_t commit = 0;
  std::uint64_t vote = 0;
  bool rejected = false;
  std::uint64_t hint = 0;
  std::vector<std::string> entries = {};
  std::string snapshot = {};
};

std::string Text(const EtcdMessage& message);
// `what` is a quoted payload or "conf ...".
std::string EntryText(LogId id, const std::string& what);
std::string EntriesText(const std::vector<std::string>& entries);
std::string Quoted(std::string_view payload);
std::string ConfigurationText(const Configuration& configuration);
std::string StoredText(Index index, bool counts);
std::string HardText(std::uint64_t term, std::uint64_t vote, std::uint64_t commit);

// Translates the expected output of `command` into normalized lines. It omits etcd's log messages,
// except those about role and configuration changes, and the messages that a node sends to itself.
std::vector<std::string> ExpectedLines(const EtcdCommand& command);
// Sorts `lines` by node, keeping the order within each node, and sorts consecutive sends by
// receiver. A message that is both sent and delivered in `lines` keeps only its "sends" line.
void Normalize(std::vector<std::string>& lines);

}  // namespace rutile::raft::testing
