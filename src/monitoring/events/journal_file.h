#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "env/env.h"
#include "monitoring/events/journal.h"

namespace rutile::monitoring {

// Keeps an EventJournal on disk, in the format of docs/internals/formats/events.md.
//
// New events are appended to one file. The file is replaced with the journal's current contents at
// the first save of a process, after an error, and when it has grown too long. So no byte is ever
// overwritten, as encryption requires, and a failed sync is never retried.
//
// Not thread-safe. Its methods block on the disk.
class JournalFile {
 public:
  static constexpr char kDirectory[] = "events";
  static constexpr char kPath[] = "events/journal";
  // The file is replaced when this many events have been appended to it.
  static constexpr std::size_t kMaxAppendedEvents = 5000;

  // `files` and `journal` outlive the object.
  JournalFile(FileSystem& files, ClusterId cluster, EventJournal& journal);

  // Merges the file's events into the journal, up to the first damaged one. Other nodes can then
  // supply the rest, which a cursor past a gap would hide. An error leaves the object usable.
  Status Load();
  // Makes all events of the journal durable.
  Status Save();

 private:
  Status Replace(const std::string& records);
  Status Append(const std::string& records);

  FileSystem& files_;
  EventJournal& journal_;
  const std::string header_;
  std::unique_ptr<File> file_;  // Null if the next save has to replace the file.
  std::uint64_t size_ = 0;
  std::size_t appended_ = 0;
  EventCursor saved_;  // It covers the events that were written to `file_`.
};

}  // namespace rutile::monitoring
