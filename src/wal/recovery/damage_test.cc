#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "wal/format/format.h"
#include "wal/testing/rig.h"
#include "wal/wal.h"

// These tests corrupt acknowledged data on disk. The WAL must either return correct data or report
// an error.
namespace rutile::wal {
namespace {

using ::testing::HasSubstr;
using testing::Id;
using testing::LogModel;
using testing::MakeAppend;
using testing::Rig;
using Contents = std::map<std::string, std::string>;

struct SampleLog {
  Contents files = {};
  std::vector<std::string> dumps = {};  // The model's dump after each batch.
  LogModel model = {};                  // The model after the last batch.
  std::vector<std::string> segments = {};
};

// Writes a log of several segments. With `watermark`, a final empty batch records that everything
// before it is synced.
SampleLog MakeSampleLog(bool watermark, std::uint64_t segment_bytes = 8192) {
  Rig rig;
  rig.options.segment_bytes = segment_bytes;
  EXPECT_TRUE(rig.Open().ok());
  SampleLog sample;
  LogModel& model = sample.model;
  LogId last;
  for (int i = 0; i < 5; ++i) {
    RegionWrite write = MakeAppend(1, last, 1, 2, 700);
    last = write.slice.last();
    write.state = "state " + std::to_string(i);
    rig.Append(write);
    model.Apply(write);
    sample.dumps.push_back(model.Dump());
  }
  const Status collected = watermark ? rig.opened.wal->Purge() : Status();
  EXPECT_TRUE(collected.ok());
  sample.files = rig.Files();
  sample.segments = rig.Segments();
  return sample;
}

Rig& InstallFiles(Rig& rig, const Contents& files) {
  rig.options.segment_bytes = 8192;
  rig.SetFiles(files);
  return rig;
}

// Checks a log that has opened and reports the two entries of one batch as lost. Everything else
// must be intact.
void ExpectOnlyReportedEntriesAreLost(Rig& rig, const SampleLog& sample, const std::string& path) {
  const RegionLog& log = rig.opened.regions.at(RegionId(1));
  const testing::ModelRegion& before = sample.model.regions().at(RegionId(1));
  EXPECT_EQ(log.base, before.base);
  EXPECT_EQ(log.last, before.last);
  EXPECT_EQ(log.state, before.state);
  EXPECT_EQ(log.lost->path, path);
  EXPECT_EQ(log.lost->last.index, log.lost->first.index.Next());
  for (const auto& [index, entry] : before.entries) {
    const Result<LogSlice> read = rig.opened.wal->Read(RegionId(1), index.Prev(), index, 10000);
    if (index >= log.lost->first.index && index <= log.lost->last.index) {
      EXPECT_EQ(read.status().code(), Code::kCorruption);
      EXPECT_THAT(read.status().ToString(), HasSubstr(path));
      continue;
    }
    ASSERT_TRUE(read.ok()) << read.status().ToString();
    ASSERT_EQ(read.value().entries.size(), 1u);
    EXPECT_EQ(read.value().entries.front(), entry);
  }
}

TEST(Damage, EveryFlippedByteIsFoundOrDoesNotMatter) {
  const SampleLog sample = MakeSampleLog(true);
  ASSERT_GE(sample.segments.size(), 2u);
  int found = 0;
  int repaired = 0;
  for (const std::string& path : sample.segments) {
    for (std::size_t at = 0; at < sample.files.at(path).size(); at += testing::kStride) {
      Contents files = sample.files;
      files[path][at] = static_cast<char>(files[path][at] ^ (1 << (at % 8)));
      Rig rig;
      const Status status = InstallFiles(rig, files).Open();
      if (status.ok() && rig.opened.regions.at(RegionId(1)).lost) {
        ++repaired;
        ExpectOnlyReportedEntriesAreLost(rig, sample, path);
        ASSERT_FALSE(HasFailure()) << path << " " << at;
        continue;
      }
      if (status.ok()) {
        ASSERT_EQ(rig.ReopenAndDump(), sample.dumps.back()) << path << " " << at;
        continue;
      }
      ++found;
      ASSERT_EQ(status.code(), Code::kCorruption) << path << " " << at;
      ASSERT_THAT(status.ToString(), HasSubstr(path));
      ASSERT_THAT(status.ToString(), HasSubstr("leave this node stopped"));
    }
  }
  // `found` counts damage to segment and batch headers, and `repaired` damage to payloads.
  EXPECT_GT(static_cast<std::size_t>(found) * testing::kStride, 2u * 4096 + 5 * kBatchHeaderBytes);
  EXPECT_GT(static_cast<std::size_t>(repaired) * testing::kStride, 5u * 1400);
}

TEST(Damage, WithoutAWatermarkOnlyTheLastBatchCanBeMistakenForTorn) {
  const SampleLog sample = MakeSampleLog(false);
  const std::string& path = sample.segments.back();
  for (std::size_t at = 0; at < sample.files.at(path).size(); at += testing::kStride) {
    Contents files = sample.files;
    files[path][at] = static_cast<char>(files[path][at] ^ (1 << (at % 8)));
    Rig rig;
    const std::string text = InstallFiles(rig, files).ReopenAndDump();
    if (text == sample.dumps.back()) continue;
    if (text == sample.dumps[sample.dumps.size() - 2]) continue;
    ASSERT_THAT(text, HasSubstr("the log is damaged")) << at;
  }
}

TEST(Damage, EveryShorterFileIsFound) {
  const SampleLog sample = MakeSampleLog(true);
  for (const std::string& path : sample.segments) {
    for (std::size_t size = 0; size < sample.files.at(path).size(); size += 61) {
      Contents files = sample.files;
      files[path].resize(size);
      Rig rig;
      const Status status = InstallFiles(rig, files).Open();
      ASSERT_EQ(status.code(), Code::kCorruption) << path << " " << size;
      ASSERT_THAT(status.ToString(), HasSubstr(path));
    }
  }
}

TEST(Damage, AMissingOrRenamedSegmentIsFound) {
  const SampleLog sample = MakeSampleLog(true);
  for (std::size_t i = 0; i + 1 < sample.segments.size(); ++i) {
    Contents files = sample.files;
    files.erase(sample.segments[i]);
    Rig rig;
    const Status status = InstallFiles(rig, files).Open();
    EXPECT_EQ(status.code(), Code::kCorruption);
    EXPECT_THAT(status.ToString(), HasSubstr(sample.segments[i]));
  }
  Contents files = sample.files;
  std::swap(files[sample.segments[0]], files[sample.segments[1]]);
  Rig rig;
  EXPECT_EQ(InstallFiles(rig, files).Open().code(), Code::kCorruption);
}

// Stale batches in a recycled file are never mistaken for part of the log, wherever the log ends.
TEST(Damage, StaleBatchesOfARecycledFileAreNotTheLog) {
  const SampleLog sample = MakeSampleLog(false, 16384);
  ASSERT_EQ(sample.segments.size(), 1u);
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  LogModel model;
  LogId last;
  for (int i = 0; i < 8; ++i) {
    // Plant a spare that is full of valid batches of another segment. The next reopen uses it.
    Contents files = rig.Files();
    std::erase_if(files, [](const auto& file) { return file.first.ends_with(".spare"); });
    files["wal/0000000000000009.spare"] = sample.files.at(sample.segments[0]);
    rig.SetFiles(files);
    ASSERT_EQ(rig.ReopenAndDump(), model.Dump());
    ASSERT_EQ(rig.ReopenAndDump(), model.Dump());
    const RegionWrite write = MakeAppend(1, last, 1, 1, i % 2 == 0 ? 700 : 20);
    last = write.slice.last();
    rig.Append(write);
    model.Apply(write);
    ASSERT_EQ(rig.ReopenAndDump(), model.Dump());
    ASSERT_EQ(rig.opened.dropped_tail_bytes, 0u);
  }
}

// Segment numbers restart when no segment is left, so old spare files must not be reused.
TEST(Damage, SparesAloneAreNotUsed) {
  const SampleLog sample = MakeSampleLog(false);
  Rig rig;
  InstallFiles(rig, {{"wal/0000000000000001.spare", sample.files.at(sample.segments[0])}});
  ASSERT_TRUE(rig.Open().ok());
  rig.Append({.region = RegionId(5), .peer = PeerId(1)});
  EXPECT_EQ(rig.ReopenAndDump(), "region 5 peer 1 base 0@0 last 0@0 state  entries\n");
}

TEST(Damage, ReadingDamagedEntriesReportsCorruption) {
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  rig.Append(MakeAppend(1, Id(0, 0), 1, 1, 500));
  rig.files.FlipBit(rig.Segments().back(), (kFirstBatchOffset + 300) * 8);
  const Status status = rig.opened.wal->Read(RegionId(1), Index(0), Index(1), 1000).status();
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_THAT(status.ToString(), HasSubstr(rig.Segments().back()));
}

TEST(Damage, AFailedSyncIsFinal) {
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  rig.Append(MakeAppend(1, Id(0, 0), 1, 1));
  ASSERT_TRUE(rig.Write({MakeAppend(1, Id(1, 1), 1, 1)}).ok());
  rig.files.FailNext(sim::SimFileSystem::Operation::kSync);
  const Status first = rig.opened.wal->Sync();
  EXPECT_EQ(first.code(), Code::kIoError);
  EXPECT_THAT(first.ToString(), HasSubstr(rig.Segments().back()));
  EXPECT_THAT(first.ToString(), HasSubstr("Input/output error"));
  EXPECT_THAT(first.ToString(), HasSubstr("must stop"));
  // A second fsync would falsely report success.
  EXPECT_EQ(rig.opened.wal->Sync().ToString(), first.ToString());
  EXPECT_EQ(rig.Write({MakeAppend(1, Id(2, 1), 1, 1)}).ToString(), first.ToString());
  EXPECT_EQ(rig.opened.wal->Purge().ToString(), first.ToString());
  EXPECT_EQ(rig.opened.wal->Prefill().ToString(), first.ToString());
}

TEST(Damage, AFailedWriteIsFinal) {
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  rig.files.FailNext(sim::SimFileSystem::Operation::kWrite);
  const Status first = rig.Write({MakeAppend(1, Id(0, 0), 1, 1)});
  EXPECT_EQ(first.code(), Code::kIoError);
  EXPECT_EQ(rig.opened.wal->Sync().ToString(), first.ToString());
}

}  // namespace
}  // namespace rutile::wal
