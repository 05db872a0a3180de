#include "sim/workloads/table_import.h"

#include <cstddef>
#include <utility>
#include <vector>

#include "proto/import_sstpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "sim/workloads/coprocessor_read.h"

namespace rutile::sim {
namespace {

// The state of one RunTableImport(). Its pending requests keep it alive.
class TableImporter : public std::enable_shared_from_this<TableImporter> {
 public:
  TableImporter(std::shared_ptr<client::TxnCore> core, ClientNetwork& network, std::string id,
                TableRows rows, client::Timestamp commit, std::function<void(const Status&)> done)
      : core_(std::move(core)),
        network_(network),
        id_(std::move(id)),
        commit_(commit),
        done_(std::move(done)),
        rows_(std::move(rows)) {}

  void ImportNextRegion() {
    if (rows_.empty()) return done_(Status());
    // A read that only the leader may serve finds a current route.
    kvrpcpb::GetRequest probe;
    probe.set_key(rows_.begin()->first);
    probe.set_version(commit_.value());
    core_->Send<kvrpcpb::GetResponse>(
        {.method = "KvGet", .deadline = core_->NewDeadline()}, rows_.begin()->first,
        std::move(probe), [](const client::Route&, kvrpcpb::GetRequest*) {},
        [self = shared_from_this()](const Result<kvrpcpb::GetResponse>& reply,
                                    const client::Route& route) {
          reply.ok() ? self->WriteToPeers(route) : self->done_(reply.status());
        });
  }

 private:
  void WriteToPeers(const client::Route& route) {
    import_sstpb::WriteRequest request;
    request.mutable_meta()->set_uuid(id_ + "/" + std::to_string(rows_.size()));
    request.mutable_meta()->set_region_id(route.region.value());
    const import_sstpb::SSTMeta meta = request.meta();
    std::vector<std::string> messages = {request.SerializeAsString()};
    const KeyRange region = TxnRangeOf(route);
    while (!rows_.empty() && region.Contains(rows_.begin()->first)) {
      const TableRows::node_type row = rows_.extract(rows_.begin());
      request.Clear();
      request.mutable_batch()->set_commit_ts(commit_.value());
      import_sstpb::Pair* pair = request.mutable_batch()->add_pairs();
      pair->set_key(row.key());
      pair->set_value(row.mapped());
      messages.push_back(request.SerializeAsString());
    }
    // It ingests even after a failed write, which the leader must then notice.
    pending_writes_ = route.peers.size();
    for (const client::Route::Peer& peer : route.peers) {
      Call(peer.store, "Write", messages,
           [self = shared_from_this(), route, meta](const Status&, const std::string&) {
             if (--self->pending_writes_ == 0) self->Ingest(route, meta);
           });
    }
  }

  void Ingest(const client::Route& route, const import_sstpb::SSTMeta& meta) {
    const client::Route::Peer& leader = route.peers[route.target];
    import_sstpb::MultiIngestRequest request;
    *request.add_ssts() = meta;
    kvrpcpb::Context* context = request.mutable_context();
    context->set_region_id(route.region.value());
    context->mutable_region_epoch()->set_conf_ver(route.conf_version);
    context->mutable_region_epoch()->set_version(route.version);
    context->mutable_peer()->set_id(leader.id.value());
    context->mutable_peer()->set_store_id(leader.store.value());
    Call(leader.store, "MultiIngest", {request.SerializeAsString()},
         [self = shared_from_this()](const Status& status, const std::string& bytes) {
           if (!status.ok()) return self->done_(status);
           import_sstpb::IngestResponse response;
           if (response.ParseFromString(bytes) && !response.has_error()) {
             return self->ImportNextRegion();
           }
           self->done_(Status(Code::kUnavailable, response.error().message()));
         });
  }

  void Call(StoreId store, const std::string& method, std::vector<std::string> messages,
            client::Channel::Callback done) {
    network_.Call(store.value() - 1, "/import_sstpb.ImportSST/" + method, std::move(messages),
                  core_->txn_options().attempt_timeout, std::move(done));
  }

  const std::shared_ptr<client::TxnCore> core_;
  ClientNetwork& network_;
  const std::string id_;
  const client::Timestamp commit_;
  const std::function<void(const Status&)> done_;
  TableRows rows_;  // The rows that have not been sent yet.
  std::size_t pending_writes_ = 0;
};

}  // namespace

void RunTableImport(std::shared_ptr<client::TxnCore> core, ClientNetwork& network, std::string id,
                    TableRows rows, client::Timestamp commit,
                    std::function<void(const Status&)> done) {
  std::make_shared<TableImporter>(std::move(core), network, std::move(id), std::move(rows), commit,
                                  std::move(done))
      ->ImportNextRegion();
}

}  // namespace rutile::sim
