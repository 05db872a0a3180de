#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "env/sim/world.h"

namespace rutile::sim {

// The log sink of one simulated store. It writes the unified log format, but prefixes each line
// with the world's time and the store id, so that the logs of a whole cluster can be interleaved.
// Each message is also added to the world's trace hash.
class SimLogSink final : public LogSink {
 public:
  // `on_line` receives each line. If it is null, messages only affect the trace hash.
  SimLogSink(World& world, StoreId store, std::function<void(const std::string&)> on_line = nullptr)
      : world_(world), store_(store), on_line_(std::move(on_line)) {}

  void Write(LogLevel level, std::string_view file, int line, std::string_view message,
             std::initializer_list<LogField> fields) override;

 private:
  World& world_;
  const StoreId store_;
  const std::function<void(const std::string&)> on_line_;
};

}  // namespace rutile::sim
