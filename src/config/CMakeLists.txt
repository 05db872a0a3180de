rutile_library(config
  SOURCES
    address_url.cc
    declarations.cc
    memory_budget.cc
    setting.cc
    setting_range.cc
    tikv/cluster_commands.cc
    tikv/command_line.cc
    tikv/equivalents.cc
    tikv/placeholders.cc
    tikv/table.cc
    tikv/translation.cc
    tikv/values.cc
  DEPS base codec env wal engine txn store kv placement schedule client rpc)
