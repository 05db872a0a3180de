#include "env/sim/machine.h"

#include <utility>

#include "base/check.h"

namespace rutile::sim {

// The transport of one process. It stays valid after it is disconnected from the network, because a
// dying process may still send messages.
class Machine::ProcessTransport final : public Transport {
 public:
  explicit ProcessTransport(std::unique_ptr<Transport> inner) : inner_(std::move(inner)) {}

  void Start(Receiver receiver) override {
    if (inner_ == nullptr) return;
    receiver_ = std::move(receiver);
    inner_->Start([this](StoreId from, std::string_view message) {
      if (!is_paused_) return receiver_(from, message);
      unread_.emplace_back(from, message);
    });
  }
  void Send(StoreId to, std::string message) override {
    if (inner_ != nullptr) inner_->Send(to, std::move(message));
  }
  void SendBulk(StoreId to, std::string message) override {
    if (inner_ != nullptr) inner_->SendBulk(to, std::move(message));
  }
  Duration BulkTransferTime(StoreId to) const override {
    return inner_ == nullptr ? Duration() : inner_->BulkTransferTime(to);
  }
  void Close() {
    inner_ = nullptr;
    receiver_ = nullptr;
    unread_.clear();
  }
  void Pause() { is_paused_ = true; }
  void Resume() {
    is_paused_ = false;
    for (const auto& [from, message] : std::exchange(unread_, {})) receiver_(from, message);
  }

 private:
  std::unique_ptr<Transport> inner_;
  Receiver receiver_;
  bool is_paused_ = false;
  std::vector<std::pair<StoreId, std::string>> unread_;  // What has arrived during the pause.
};

Machine::Machine(World& world, SimNetwork& network, StoreId store, const Options& options)
    : world_(world),
      network_(network),
      store_(store),
      options_(options),
      clock_(world, options.clock),
      disk_(world, options.disk) {}

Machine::~Machine() {
  if (is_running_) Kill();
}

void Machine::Boot() {
  RUTILE_CHECK(!is_running_);
  executors_.clear();
  is_running_ = true;
  ++boots_;
  random_ = std::make_unique<SeededRandom>(world_.NewRandom());
  transport_ = std::make_unique<ProcessTransport>(network_.NewTransport(store_));
}

void Machine::StopProcess() {
  RUTILE_CHECK(is_running_);
  is_running_ = false;
  transport_->Close();
  for (const auto& executor : executors_) executor->Shutdown();
}

void Machine::Kill() {
  disk_.KillProcess();
  StopProcess();
}

void Machine::CutPower(Loss loss) {
  disk_.CutPower(loss);
  StopProcess();
}

Transport& Machine::transport() {
  RUTILE_CHECK(transport_ != nullptr);
  return *transport_;
}

Random& Machine::random() {
  RUTILE_CHECK(random_ != nullptr);
  return *random_;
}

SimExecutor& Machine::NewExecutor(std::string name) {
  RUTILE_CHECK(is_running_);
  executors_.push_back(
      std::make_unique<SimExecutor>(world_, clock_, std::move(name), options_.executors));
  return *executors_.back();
}

void Machine::Pause() {
  for (const auto& executor : executors_) executor->Pause();
  if (is_running_) transport_->Pause();
}

void Machine::Resume() {
  for (const auto& executor : executors_) executor->Resume();
  if (is_running_) transport_->Resume();
}

}  // namespace rutile::sim
