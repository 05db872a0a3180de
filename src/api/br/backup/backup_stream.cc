#include "api/br/backup/backup_stream.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <string>
#include <string_view>

#include "base/printable.h"

namespace rutile::br {
namespace {

// BR retries every gRPC error without end. It gives up only when one store has sent more than ten
// errors of no known kind in one round.
constexpr int kErrorsThatStopBr = 11;
constexpr std::size_t kMaxBackupErrorBytes = 2048;

// BR does not count an error that contains one of these, and would retry it forever. The storage
// has already retried what is worth retrying.
constexpr auto kPhrasesThatBrRetries = std::to_array<std::string_view>(
    {"server closed", "connection refused", "connection reset by peer", "channel closed",
     "error trying to connect", "connection closed before message completed", "body write aborted",
     "error during dispatch", "put object timeout", "timeout after", "internalerror",
     "not read from or written to within the timeout period", "<code>requesttimeout</code>",
     "<code>invalidpart</code>", "end of file before message length reached"});

// Breaks each of those phrases with a hyphen, in place of its first space if it has one.
std::string WithoutRetriedPhrases(std::string message) {
  const auto is_same_letter = [](unsigned char a, unsigned char b) { return std::tolower(a) == b; };
  for (const std::string_view phrase : kPhrasesThatBrRetries) {
    while (const auto found = std::ranges::search(message, phrase, is_same_letter)) {
      const auto at = static_cast<std::size_t>(found.begin() - message.begin());
      if (const std::size_t space = phrase.find(' '); space != std::string_view::npos) {
        message[at + space] = '-';
      } else {
        message.insert(at + std::string_view("internal").size(), "-");
      }
    }
  }
  return message;
}

}  // namespace

void BackupStream::Send(const ::backup::BackupResponse& response) {
  // This comes first, so that the OnDrained() for this response cannot precede it.
  unsent_bytes_ += response.ByteSizeLong();
  sender_->Send(response);
}

void BackupStream::Finish(Status status) {
  if (!has_ended_.exchange(true)) sender_->Finish(std::move(status));
}

bool BackupStream::Fail(const Status& error) {
  if (has_ended_.exchange(true)) return false;
  ::backup::BackupResponse response;
  response.mutable_error()->set_msg(
      WithoutRetriedPhrases(Printable(error.message(), kMaxBackupErrorBytes)));
  for (int i = 0; i < kErrorsThatStopBr; ++i) sender_->Send(response);
  sender_->Finish(Status());
  return true;
}

}  // namespace rutile::br
