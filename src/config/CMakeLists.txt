rutile_library(config
  SOURCES
    address_url.cc
    declarations.cc
    memory_budget.cc
    setting.cc
    setting_range.cc
  DEPS base codec env wal engine txn store kv placement schedule client rpc)
