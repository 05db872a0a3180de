#pragma once

#include <cstdint>
#include <vector>

#include "base/status.h"
#include "cop/exec/batch_executor.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// Divides a sequence of batches into runs of adjacent rows with equal keys, such as the partitions
// of a window function. It compares each row with the one before it, and keeps a copy of the last
// row's keys for the next batch. Without keys, all rows form one run. Not thread-safe.
class KeyRuns {
 public:
  // `context` must outlive the object.
  KeyRuns(std::vector<ExpressionPtr> keys, Context& context);
  // Builds the runs of a TopN's or a Limit's `partition_by`.
  static Result<KeyRuns> OfPartitions(const google::protobuf::RepeatedPtrField<tipb::ByItem>& items,
                                      ExpressionBuilder& builder);

  // Returns whether all keys can be compared.
  bool has_order() const;
  // Divides the selected rows of the next batch. The first piece continues the previous batch's
  // last run and may be empty. Each further piece starts a run. They are valid until the next call.
  const std::vector<Rows>& Divide(const Batch& batch);

 private:
  std::vector<ExpressionPtr> keys_;
  std::vector<FieldType> types_;
  Context* context_;
  RowBuffer last_;  // The keys of the previous batch's last row, if `has_last_`.
  bool has_last_ = false;
  std::vector<Rows> pieces_;
};

}  // namespace rutile::cop
