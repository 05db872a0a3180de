#pragma once

namespace CLI {
class App;
}

namespace rutile::cmd {

// Registers `rutile config import`, which translates the configuration of TiKV and PD.
void AddConfigImport(CLI::App& config, int* exit_code);

}  // namespace rutile::cmd
