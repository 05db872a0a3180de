#include "server/bootstrap/founding.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "base/mutex.h"
#include "base/printable.h"
#include "base/random.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "node/bootstrap/founder.h"
#include "node/bootstrap/founding_record.h"
#include "rpc/server/waiting_server.h"
#include "server/bootstrap/identify_client.h"

namespace rutile::server {
namespace {

using node::FoundingStep;

// Founders that are started together meet within the first seconds, so polling begins fast.
constexpr Duration kFastFoundingPoll = Milliseconds(20);
constexpr Duration kSlowFoundingPoll = Milliseconds(200);
// A founder logs what it waits for once it has waited this long.
constexpr Duration kFoundingLogDelay = Seconds(2);
constexpr Duration kFoundingReminder = Seconds(60);
// How many nodes a founder asks, including those that members have named.
constexpr std::size_t kMaxFoundingContacts = 64;

node::FoundingRecord NewFoundingRecord(const node::ClusterSpec& spec, const std::string& name) {
  return {.list = spec.id,
          .store = spec.Find(name)->store,
          .name = name,
          .votes = {.directory = std::max<std::uint64_t>(1, posix::RandomSeed())}};
}

// Loads the founding record, or creates one. Votes are valid only for the list and the node that
// they were cast for.
Result<node::FoundingRecord> ResumeFounding(FileSystem& files, const node::ClusterSpec& spec,
                                            const std::string& name) {
  const node::FoundingRecord fresh = NewFoundingRecord(spec, name);
  Result<node::FoundingRecord> saved = node::LoadFoundingRecord(files);
  // A new directory id makes a damaged file the same as an emptied disk, which is safe.
  if (const Code code = saved.status().code();
      code == Code::kNotFound || code == Code::kCorruption) {
    RUTILE_RETURN_IF_ERROR(node::SaveFoundingRecord(files, fresh));
    return fresh;
  }
  RUTILE_RETURN_IF_ERROR(saved.status());
  const node::FoundingRecord& record = saved.value();
  if (record.name != name) {
    return Status(Code::kFailedPrecondition,
                  "the data directory belongs to node " + record.name + " (store " +
                      ToString(record.store) + "), this is " + name + " (store " +
                      ToString(fresh.store) + "); set --data to this node's directory");
  }
  if (record.list != spec.id) {
    return Status(Code::kFailedPrecondition,
                  "the data directory belongs to cluster founders with another --cluster list, "
                  "token, --replicas or --api-version; use the values that it was first started "
                  "with, or empty the directory, which holds no data yet");
  }
  return saved;
}

// The durable votes of this founder, which it and the other founders change. Thread-safe; the
// methods that change the votes block until those are on disk.
class FoundingAcceptor {
 public:
  FoundingAcceptor(FileSystem& files, node::FoundingRecord record)
      : files_(files), record_(std::move(record)) {}

  // Applies `change` to the record, and returns the votes afterwards.
  template <class Change>
  Result<node::FounderVotes> Update(const Change& change) {
    // The lock is held across the write, so that no caller sees votes that are not durable. No
    // event loop ever takes it.
    MutexLock lock(mutex_);
    node::FoundingRecord next = record_;
    change(next);
    if (next != record_) RUTILE_RETURN_IF_ERROR(node::SaveFoundingRecord(files_, next));
    record_ = std::move(next);
    return record_.votes;
  }

  Result<node::FounderVotes> Vote(const node::FoundingRequest& request) {
    return Update([&](node::FoundingRecord& record) { record.votes.Vote(request); });
  }

 private:
  FileSystem& files_;
  Mutex mutex_;
  node::FoundingRecord record_ GUARDED_BY(mutex_);
};

// The replies to one request. `remarks` describes, for the log, the listed addresses that gave no
// usable reply.
struct FoundingSurvey {
  node::FoundingReplies replies = {};
  std::string remarks = {};
};

std::string ExplainFoundingWait(FoundingStep::Wait wait, const FoundingSurvey& survey) {
  const auto& members = survey.replies.members;
  const std::string cluster = members.empty() ? "" : ToString(members.front().cluster);
  const std::string steps =
      ". If data volumes are not mounted, stop their nodes, mount them and start again. If a "
      "majority of the disks is lost permanently, run `rutile recover` with the names of those "
      "nodes "
      "against a node that has its data; the empty nodes then join automatically";
  switch (wait) {
    case FoundingStep::Wait::kNone: return "it is agreeing with the other nodes on its cluster";
    case FoundingStep::Wait::kFounders:
      return "a new cluster needs a majority of the nodes in --cluster. Start the others with the "
             "same list" +
             survey.remarks;
    case FoundingStep::Wait::kMembers:
      return "its cluster already exists, but no member answers, and it will not found another "
             "one. Start the nodes that have the data. To begin a new cluster instead, start all "
             "listed nodes with empty directories" +
             survey.remarks;
    case FoundingStep::Wait::kConfirmations:
      return "cluster " + cluster +
             " already exists, but too few members answer to admit this empty node. Start the "
             "other nodes" +
             steps + survey.remarks;
    case FoundingStep::Wait::kLeader:
      return "it was a member of cluster " + cluster +
             " and its data directory is now empty. It can join again only when the cluster has a "
             "majority without it" +
             steps + survey.remarks;
    case FoundingStep::Wait::kConflict: break;
  }
  std::string text = "the nodes in --cluster belong to different clusters (";
  for (const node::MemberView& member : members) {
    text += (&member == &members.front() ? "" : ", ") + member.address + " to " +
            ToString(member.cluster);
  }
  return text + "). Stop the nodes of the cluster that you do not want to keep";
}

// Runs one founder's part of the founding protocol, from its first request to the decision. One
// thread calls Run(), and the requests of other founders are handled on a separate executor.
class FoundingSession {
 public:
  FoundingSession(const ClusterFinder& finder, const ServerOptions& options,
                  const node::ClusterSpec& spec, const node::FoundingRecord& record)
      : finder_(finder),
        options_(options),
        spec_(spec),
        self_(*spec.Find(options.name)),
        acceptor_(finder.files, record),
        client_(finder.connect) {
    for (const placement::Member& member : spec.members) {
      if (member.store != self_.store) contacts_.insert(member.address);
    }
  }

  // Returns a step of kind kStart or kJoin, after it has been saved.
  Result<FoundingStep> Run();

 private:
  Status Listen();
  void HandleIdentify(const IdentifyRequest& request, IdentifyResponse* response, rpc::Done done);
  Result<FoundingSurvey> Broadcast(const node::FoundingRequest& request);
  Status AddFounderReply(const placement::Member& listed, const IdentifyResponse& reply,
                         FoundingSurvey* survey) const;
  void AddMemberReply(const std::string& address, const IdentifyResponse& reply,
                      FoundingSurvey* survey);
  bool IsOwnCluster(const IdentifyResponse& member) const;
  void Report(FoundingStep::Wait wait, const FoundingSurvey& survey);
  std::string Describe(FoundingStep::Wait wait, const FoundingSurvey& survey) const {
    return "node " + self_.name + " has not started yet: " + ExplainFoundingWait(wait, survey);
  }

  const ClusterFinder& finder_;
  const ServerOptions& options_;
  const node::ClusterSpec& spec_;
  const placement::Member self_;
  FoundingAcceptor acceptor_;
  IdentifyClient client_;
  std::set<std::string> contacts_;
  Instant waiting_since_ = {};
  FoundingStep::Wait wait_ = FoundingStep::Wait::kNone;
  std::optional<Instant> logged_at_;  // When wait_ was last logged.
  // The server is destroyed first, because its handlers run on the executor.
  posix::ThreadExecutor executor_{"founding"};
  std::unique_ptr<rpc::WaitingServer> server_;
};

Status FoundingSession::Listen() {
  rpc::Methods methods;
  methods.Handle<IdentifyRequest, IdentifyResponse>(
      kIdentifyMethod,
      [this](const IdentifyRequest& request, IdentifyResponse* response, rpc::Done done) {
        executor_.Post([this, &request, response, done = std::move(done)]() mutable {
          HandleIdentify(request, response, std::move(done));
        });
      });
  RUTILE_ASSIGN_OR_RETURN(
      server_, finder_.listen(std::move(methods), Describe(FoundingStep::Wait::kNone, {})));
  return {};
}

void FoundingSession::HandleIdentify(const IdentifyRequest& request, IdentifyResponse* response,
                                     rpc::Done done) {
  node::FoundingRequest vote;
  if (request.list_id() == spec_.id.value()) {
    vote = {.ballot = request.ballot(), .proposal = FromProto(request.proposal())};
  }
  const Result<node::FounderVotes> votes = acceptor_.Vote(vote);
  if (!votes.ok()) return done(votes.status());
  response->set_store_id(self_.store.value());
  response->set_name(self_.name);
  response->set_list_id(spec_.id.value());
  response->set_directory(votes.value().directory);
  response->set_promised(votes.value().promised);
  response->set_accepted_ballot(votes.value().accepted_ballot);
  response->set_has_seen_cluster(votes.value().has_seen_cluster);
  response->set_is_encrypted(!options_.encryption_key_file.empty());
  if (votes.value().accepted) ToProto(*votes.value().accepted, response->mutable_founding());
  done();
}

Result<FoundingSurvey> FoundingSession::Broadcast(const node::FoundingRequest& request) {
  // Its own promise is durable first, so that it never uses a ballot twice.
  RUTILE_ASSIGN_OR_RETURN(const node::FounderVotes before, acceptor_.Vote(request));
  IdentifyRequest message;
  message.set_store_id(self_.store.value());
  message.set_list_id(spec_.id.value());
  message.set_directory(before.directory);
  message.set_ballot(request.ballot);
  message.set_claim_in_cluster(request.claim.value());
  if (request.proposal) ToProto(*request.proposal, message.mutable_proposal());

  FoundingSurvey survey;
  // This removes duplicates, because one member may be reachable at two addresses.
  std::set<std::pair<std::uint64_t, std::uint64_t>> members;
  for (const auto& [address, reply] : client_.Ask(contacts_, message)) {
    const auto listed = std::ranges::find(spec_.members, address, &placement::Member::address);
    if (reply.ok() && reply.value().cluster_id() != 0) {
      if (members.emplace(reply.value().cluster_id(), reply.value().store_id()).second) {
        AddMemberReply(address, reply.value(), &survey);
      }
    } else if (listed != spec_.members.end() && reply.ok()) {
      RUTILE_RETURN_IF_ERROR(AddFounderReply(*listed, reply.value(), &survey));
    } else if (listed != spec_.members.end()) {
      survey.remarks += ". Node " + listed->name + " does not answer (" +
                        std::string(reply.status().message()) + ")";
    }
  }
  RUTILE_ASSIGN_OR_RETURN(survey.replies.founders[self_.store],
                          acceptor_.Update([&](node::FoundingRecord& record) {
                            if (!survey.replies.members.empty()) {
                              record.votes.has_seen_cluster = true;
                            }
                          }));
  return survey;
}

Status FoundingSession::AddFounderReply(const placement::Member& listed,
                                        const IdentifyResponse& reply,
                                        FoundingSurvey* survey) const {
  if (reply.list_id() != spec_.id.value()) {
    survey->remarks += ". Node " + listed.name +
                       " was started with another --cluster, --cluster-token, --replicas or "
                       "--api-version";
    return {};
  }
  if (reply.store_id() != listed.store.value()) {
    survey->remarks += ". The node at " + listed.address + " has the name " +
                       Printable(reply.name()) + " instead of " + listed.name;
    return {};
  }
  if (reply.is_encrypted() && options_.encryption_key_file.empty() && !options_.allow_unencrypted) {
    return Status(Code::kFailedPrecondition,
                  "node " + listed.name +
                      " encrypts its data, and this node would store the same data unencrypted; "
                      "give it --encryption-key-file, or --allow-unencrypted if that is intended");
  }
  survey->replies.founders[listed.store] = {.directory = reply.directory(),
                                            .promised = reply.promised(),
                                            .accepted_ballot = reply.accepted_ballot(),
                                            .accepted = FromProto(reply.founding()),
                                            .has_seen_cluster = reply.has_seen_cluster()};
  return {};
}

// The member's own list may differ from this one because addresses have changed, or it may have
// been started without a list.
bool FoundingSession::IsOwnCluster(const IdentifyResponse& member) const {
  const ClusterId cluster(member.cluster_id());
  if (member.list_id() == spec_.id.value() || cluster == spec_.id || cluster == spec_.legacy_id) {
    return true;
  }
  if (member.list_id() != 0 && member.token_digest() != TokenDigest(options_.cluster_token)) {
    return false;
  }
  return std::ranges::any_of(member.nodes(), [&](const KnownNode& node) {
    return node.name() == self_.name && node.address() == self_.address;
  });
}

void FoundingSession::AddMemberReply(const std::string& address, const IdentifyResponse& reply,
                                     FoundingSurvey* survey) {
  if (!IsOwnCluster(reply)) {
    survey->remarks += fmt::format(
        ". The node at {} belongs to cluster {}, which has another list or token; to become a "
        "member of it, use --join",
        address, reply.cluster_id());
    return;
  }
  // Store ids and initial regions follow from the list, so only the original one may use them.
  const ClusterId cluster(reply.cluster_id());
  const bool is_original_list = reply.founded_list_id() == spec_.id.value() ||
                                cluster == spec_.id || cluster == spec_.legacy_id;
  node::StoreUse use = node::StoreUse::kUnknown;
  if (reply.store_use() == IdentifyResponse::BY_OTHER) use = node::StoreUse::kByOther;
  if (reply.store_use() == IdentifyResponse::UNUSED) use = node::StoreUse::kUnused;
  if (reply.store_use() == IdentifyResponse::BY_ASKER) {
    use = is_original_list ? node::StoreUse::kByAsker : node::StoreUse::kUnused;
  }
  survey->replies.members.push_back({.cluster = cluster,
                                     .address = address,
                                     .founding = FromProto(reply.founding()),
                                     .use = use,
                                     .node_count = static_cast<std::size_t>(reply.nodes_size()),
                                     .has_leader = reply.has_leader(),
                                     .is_unused = is_original_list && reply.is_unused()});
  for (const KnownNode& node : reply.nodes()) {
    if (node.address() == self_.address || contacts_.size() >= kMaxFoundingContacts) continue;
    contacts_.insert(node.address());
  }
}

void FoundingSession::Report(FoundingStep::Wait wait, const FoundingSurvey& survey) {
  const Instant now = finder_.clock.Now();
  const std::string reason = Describe(wait, survey);
  server_->SetReason(reason);
  if (std::exchange(wait_, wait) != wait) {
    waiting_since_ = now;
    logged_at_.reset();
  }
  if (wait == FoundingStep::Wait::kNone || now - waiting_since_ < kFoundingLogDelay) return;
  if (logged_at_ && now - *logged_at_ < kFoundingReminder) return;
  logged_at_ = now;
  RUTILE_LOG(finder_.logger, kWarn, reason);
  finder_.on_waiting();
}

Result<FoundingStep> FoundingSession::Run() {
  RUTILE_RETURN_IF_ERROR(Listen());
  SeededRandom random(posix::RandomSeed());
  node::Founder founder(self_.store, spec_.members.size(), random);
  const Instant began = finder_.clock.Now();
  FoundingStep step;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const FoundingSurvey survey, Broadcast(step.request));
    step = founder.Next(finder_.clock.Now(), survey.replies);
    if (step.kind != FoundingStep::Kind::kAsk) break;
    Report(step.wait, survey);
    const bool is_early = finder_.clock.Now() - began < kFoundingLogDelay;
    Duration pause = is_early ? kFastFoundingPoll : kSlowFoundingPoll;
    if (step.request.ballot != 0) pause = Duration();
    if (!finder_.pause(pause)) return Status(Code::kUnavailable, Describe(step.wait, survey));
  }
  RUTILE_RETURN_IF_ERROR(acceptor_
                             .Update([&](node::FoundingRecord& record) {
                               record.cluster = step.cluster;
                               record.founding = step.founding;
                             })
                             .status());
  return step;
}

}  // namespace

Result<std::string> FoundCluster(const ClusterFinder& finder, const ServerOptions& options,
                                 node::ClusterSpec* spec) {
  if (spec->Find(options.name) == nullptr) {
    return Status(Code::kInvalidArgument,
                  "--name " + options.name + ": --cluster has no node of that name");
  }
  RUTILE_RETURN_IF_ERROR(node::CheckIsEmpty(finder.files));
  if (spec->members.size() == 1) {
    node::FoundingRecord record = NewFoundingRecord(*spec, options.name);
    record.cluster = ClusterId(std::max<std::uint64_t>(1, posix::RandomSeed()));
    record.founding = node::Founding{.cluster = record.cluster,
                                     .directories = {{record.store, record.votes.directory}}};
    RUTILE_RETURN_IF_ERROR(node::SaveFoundingRecord(finder.files, record));
    spec->id = record.cluster;
    return std::string();
  }
  RUTILE_ASSIGN_OR_RETURN(const node::FoundingRecord record,
                          ResumeFounding(finder.files, *spec, options.name));
  RUTILE_ASSIGN_OR_RETURN(const FoundingStep step,
                          FoundingSession(finder, options, *spec, record).Run());
  spec->id = step.cluster;
  if (step.kind == FoundingStep::Kind::kJoin) {
    RUTILE_LOG(finder.logger, kWarn,
               "the data directory is empty, but this node's store id may have been used before; "
               "the node joins its cluster as a new store",
               {"cluster", ToString(step.cluster)}, {"old_store", ToString(record.store)},
               {"join", step.address});
  }
  return step.address;
}

Status LoadFoundedClusterId(const ClusterFinder& finder, const node::Identity& identity,
                            node::ClusterSpec* spec) {
  const Result<node::FoundingRecord> record = node::LoadFoundingRecord(finder.files);
  const Code code = record.status().code();
  if (code == Code::kNotFound) return {};
  if (code == Code::kFailedPrecondition) return record.status();
  if (!record.ok()) {
    RUTILE_LOG(finder.logger, kWarn,
               "the node cannot check that --cluster is the list it was founded with; check the "
               "disk",
               {"error", record.status().ToString()});
  }
  if (!record.ok() || record.value().list == spec->id) spec->id = identity.cluster;
  return {};
}

}  // namespace rutile::server
