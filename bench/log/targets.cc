#include "bench/log/targets.h"

#include <fcntl.h>
#include <unistd.h>

#include <stdexcept>
#include <utility>

#include "base/random.h"
#include "bench/random_bytes.h"

namespace rutile::bench {
namespace {

constexpr std::uint64_t kFileBytes = std::uint64_t{64} << 20;

}  // namespace

void Fail(const std::string& what) { throw std::runtime_error(what); }

void Check(const Status& status) {
  if (!status.ok()) Fail(status.ToString());
}

LogId IdAt(std::uint64_t index) {
  return {.term = Term(index == 0 ? 0 : 1), .index = Index(index)};
}

BareFile::BareFile(const std::string& path, const std::vector<Bytes>& payloads) {
  for (const Bytes& payload : payloads) data_ += payload.view();
  file_ = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (file_ < 0) Fail("cannot create " + path);
  const std::string zeroes(1 << 20, '\0');
  for (std::uint64_t offset = 0; offset < kFileBytes; offset += zeroes.size()) Put(zeroes, offset);
  if (fsync(file_) != 0) Fail("cannot sync " + path);
}

BareFile::~BareFile() { close(file_); }

void BareFile::Append() {
  if (offset_ + data_.size() > kFileBytes) offset_ = 0;
  Put(data_, offset_);
  offset_ += data_.size();
  if (fdatasync(file_) != 0) Fail("fdatasync failed");
}

void BareFile::Put(const std::string& data, std::uint64_t offset) {
  if (pwrite(file_, data.data(), data.size(), static_cast<off_t>(offset)) !=
      static_cast<ssize_t>(data.size())) {
    Fail("short write");
  }
}

RutileWal::RutileWal(const std::string& directory, std::vector<Bytes> payloads,
                     const wal::Options& options)
    : files_(directory), payloads_(std::move(payloads)) {
  for (const Bytes& payload : payloads_) batch_bytes_ += payload.size();
  wal_ = std::move(wal::Wal::Open(files_, options).value().wal);
  WarmUpSegments();
}

void RutileWal::Append() {
  std::vector<wal::RegionWrite> batch;
  batch.reserve(payloads_.size());
  for (std::uint64_t region = 1; region <= payloads_.size(); ++region) {
    wal::RegionWrite write{.region = RegionId(region), .peer = PeerId(region), .term = Term(1)};
    write.slice.prev = IdAt(last_);
    write.slice.entries.push_back({IdAt(last_ + 1), EntryType::kNormal, payloads_[region - 1]});
    batch.push_back(std::move(write));
  }
  Check(wal_->Write(batch));
  Check(wal_->Sync());
  ++last_;
}

void RutileWal::RunMaintenance() {
  Check(wal_->Prefill());
  const std::uint64_t kept = kKeptBytes / batch_bytes_ + 1;
  if (last_ < compacted_ + 2 * kept) return;
  compacted_ = last_ - kept;
  std::vector<wal::RegionWrite> batch;
  for (std::uint64_t region = 1; region <= payloads_.size(); ++region) {
    batch.push_back({.region = RegionId(region),
                     .peer = PeerId(region),
                     .term = Term(1),
                     .compact = IdAt(compacted_)});
  }
  Check(wal_->Write(batch));
  Check(wal_->Purge());
}

void RutileWal::Verify() {
  for (std::uint64_t region = 1; region <= payloads_.size(); ++region) {
    const auto read = wal_->Read(RegionId(region), Index(last_ - 1), Index(last_), 1);
    Check(read.status());
    if (read.value().entries.back().payload != payloads_[region - 1])
      Fail("read back the wrong entry");
  }
}

// Cycles through all segments once, because a WAL in its steady state writes to recycled files.
void RutileWal::WarmUpSegments() {
  const RegionId region(1000);
  const PeerId peer(1);
  // The payload is random, because compressed entries would not fill the segments.
  SeededRandom random(1);
  const Bytes payload = RandomBytes(random, 1 << 20);
  for (std::uint64_t i = 0; i < 5 * kFileBytes / payload.size(); ++i) {
    wal::RegionWrite write{.region = region, .peer = peer, .term = Term(1)};
    write.slice.prev = IdAt(i);
    write.slice.entries.push_back({IdAt(i + 1), EntryType::kNormal, payload});
    if (i % 16 == 15) write.compact = IdAt(i);
    Check(wal_->Write({write}));
    Check(wal_->Sync());
    Check(wal_->Purge());
    Check(wal_->Prefill());
  }
  Check(wal_->Write({{.region = region, .peer = peer, .clean = true}}));
}

}  // namespace rutile::bench
