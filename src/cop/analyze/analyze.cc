// Chooses the handler for an ANALYZE request, with which TiDB collects statistics.
#include "cop/analyze/analyze.h"

#include <fmt/core.h>

#include <utility>

#include "cop/codec/request_parser.h"

namespace rutile::cop {
namespace {

// Analyzes an index or a clustered primary key on its own, from its keys.
class IndexAnalysis final : public RequestHandler {
 public:
  explicit IndexAnalysis(std::unique_ptr<IndexStatistics> statistics)
      : statistics_(std::move(statistics)) {}

  bool needs_values() const override { return false; }
  void Consume(std::string_view key, std::string_view /*value*/,
               mvcc::Timestamp /*commit_ts*/) override {
    statistics_->Add(key);
  }
  Status EndBatch() override { return statistics_->status(); }
  Result<std::string> Finish() override {
    tipb::AnalyzeIndexResp response;
    RUTILE_RETURN_IF_ERROR(statistics_->Finish(&response));
    return response.SerializeAsString();
  }

 private:
  const std::unique_ptr<IndexStatistics> statistics_;
};

}  // namespace

Result<RequestHandlerPtr> MakeAnalyzeHandler(std::string_view request, std::uint64_t seed,
                                             const Resources& resources) {
  tipb::AnalyzeReq parsed;
  RUTILE_ASSIGN_OR_RETURN(ParsedMemory memory, ParseRequest(request, resources.memory, &parsed));
  const tipb::AnalyzeType type = parsed.tp();
  std::unique_ptr<IndexStatistics> index;
  if (type == tipb::TypeIndex || type == tipb::TypeCommonHandle || type == tipb::TypeMixed) {
    const std::size_t key_offset = type == tipb::TypeIndex ? kIndexKeyBytes : kTableKeyBytes;
    RUTILE_ASSIGN_OR_RETURN(index,
                            IndexStatistics::Make(parsed.idx_req(), key_offset, resources.memory));
  }
  switch (type) {
    case tipb::TypeIndex:
    case tipb::TypeCommonHandle:
      return RequestHandlerPtr(std::make_unique<IndexAnalysis>(std::move(index)));
    case tipb::TypeColumn:
    case tipb::TypeMixed:
      return MakeColumnSampling(parsed.col_req(), std::move(index), seed, resources,
                                std::move(memory.strings));
    case tipb::TypeFullSampling:
      return MakeRowSampling(parsed.col_req(), seed, resources, std::move(memory.strings));
    default:
      return Status(
          Code::kUnimplemented,
          fmt::format("ANALYZE requests of type {} are not supported", static_cast<int>(type)));
  }
}

}  // namespace rutile::cop
