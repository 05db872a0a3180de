#pragma once

// Hides the differences between the supported versions of RocksDB.

#include <rocksdb/db.h>
#include <rocksdb/version.h>

#include <memory>

#define RUTILE_ROCKSDB_AT_LEAST(major, minor) \
  (ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= (major)*100 + (minor))

#if RUTILE_ROCKSDB_AT_LEAST(8, 0)
#include <rocksdb/advanced_cache.h>  // Earlier versions define Cache in cache.h.
#endif

namespace rutile::engine {

// OutPtr(db) is the last argument of rocksdb::DB::Open() and its relatives, like C++23's
// std::out_ptr. `db` owns the opened database from the end of the statement.
#if RUTILE_ROCKSDB_AT_LEAST(10, 0)
inline std::unique_ptr<rocksdb::DB>* OutPtr(std::unique_ptr<rocksdb::DB>& db) { return &db; }
#else
class OutPtr {
 public:
  explicit OutPtr(std::unique_ptr<rocksdb::DB>& db) : db_(db) {}
  OutPtr(const OutPtr&) = delete;
  OutPtr& operator=(const OutPtr&) = delete;
  ~OutPtr() { db_.reset(opened_); }

  operator rocksdb::DB**() { return &opened_; }  // NOLINT(google-explicit-constructor)

 private:
  std::unique_ptr<rocksdb::DB>& db_;
  rocksdb::DB* opened_ = nullptr;
};
#endif

}  // namespace rutile::engine
