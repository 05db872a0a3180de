#include "cmd/help/catalog.h"

#include <algorithm>
#include <iterator>
#include <span>

namespace rutile::cmd {
namespace {

struct CatalogEntry {
  std::string_view key = {};
  std::string_view text = {};
};

// Each entry has a command and the rest of its command line.
constexpr CatalogEntry kExamples[] = {
    {"", "playground"},
    {"", "put greeting hello"},
    {"", "--endpoint 10.0.0.1:20160,10.0.0.2:20160 status"},
    {"access add-user", "alice"},
    {"access assign", "alice readers"},
    {"access grant", "readers read --prefix orders/"},
    {"access remove-role", "readers"},
    {"access remove-user", "alice"},
    {"access revoke", "readers --prefix orders/"},
    {"access show", ""},
    {"access unassign", "alice readers"},
    {"backup archive", "/mnt/backups --every 30s"},
    {"backup create", "/mnt/backups"},
    {"backup create", "s3://bucket/rutile --full --rate 50MiB/s"},
    {"backup list", "/mnt/backups"},
    {"backup prune", "/mnt/backups --keep 7"},
    {"backup restore", "/mnt/backups"},
    {"backup restore", "/mnt/backups --at 2026-01-31T12:00:00Z"},
    {"backup schedule", "s3://bucket/rutile --every 24h --keep 14d"},
    {"backup verify", "/mnt/backups"},
    {"batch-put", "pairs.tsv"},
    {"batch-put", "--csv pairs.csv"},
    {"batch-put", "--dump tikv-ctl raw-scan.txt"},
    {"bench", "--workload put --duration 30s --value-size 1KiB"},
    {"bench", "--workload get --preload --distribution zipf"},
    {"cas", "lock:job worker-1"},
    {"cas", "counter 8 --expect 7"},
    {"cert add-node", "cluster n4=10.0.0.4"},
    {"cert issue", "cluster shop --prefix shop/"},
    {"cert renew", "cluster"},
    {"completion", "bash > ~/.local/share/bash-completion/completions/rutile"},
    {"completion", "zsh > \"${fpath[1]}/_rutile\""},
    {"completion", "fish > ~/.config/fish/completions/rutile.fish"},
    {"config check", "--config /etc/rutile/rutile.toml"},
    {"config explain", "gc-life"},
    {"config explain", "storage.block-cache.capacity"},
    {"config import", "--tikv tikv.toml --pd pd.toml --set join=n1:20160"},
    {"config import", "--tikv tikv.toml --tikv-flags \"--addr 10.0.0.1:20160\" --dry-run"},
    {"config set", "gc-life 24h"},
    {"config set", "block-cache-size 8GiB"},
    {"config show", "region-size"},
    {"config unset", "gc-life"},
    {"copy", "--from pd1:2379,pd2:2379 --to b1:20160,b2:20160 --keys txn --rate 50MiB/s"},
    {"copy", "--from pd1:2379,pd2:2379 --to b1:20160,b2:20160 --keys raw --prefix user: --verify"},
    {"copy",
     "--from a1:20160,a2:20160 --to b1:20160,b2:20160 --keys txn --follow --state shop.state"},
    {"copy", "--status shop.state"},
    {"migrate start", "--from pd1:2379,pd2:2379 --to n1:20160,n2:20160 --keys txn"},
    {"migrate status", "--dir rutile-migration"},
    {"migrate cutover", "--stop-writers 'systemctl stop shop'"},
    {"migrate back", "--dir rutile-migration"},
    {"debug-bundle", "--out incident.tar.gz --profile 10s"},
    {"delete", "user:1"},
    {"delete-range", "user:1000 user:2000"},
    {"delete-range", "--prefix tmp/ --dry-run"},
    {"delete-range", "--txn --prefix volume-1/"},
    {"doctor", ""},
    {"doctor", "--data /var/lib/rutile"},
    {"events", "--since 10m"},
    {"events", "--follow --kind election,transfer"},
    {"fence lift", "rollback-3f2a9c0d41be"},
    {"fence list", ""},
    {"gc", "--life 1h"},
    {"gc", "--min-retention 24h"},
    {"get", "user:1"},
    {"get", "--format hex 757365723a31"},
    {"init", "cluster n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3"},
    {"job cancel", "backup"},
    {"job list", ""},
    {"job pause", "backup"},
    {"job resume", "backup"},
    {"keyspace create", "orders"},
    {"keyspace list", ""},
    {"keyspace set-state", "orders DISABLED"},
    {"limit list", ""},
    {"limit remove", "--user batch"},
    {"limit set", "--user batch --rate 5000 --priority low"},
    {"limit set", "--keyspace shop --priority high"},
    {"man", "~/.local/share/man/man1"},
    {"node accept-clock", ""},
    {"node can-stop", "n2 n5"},
    {"node can-stop", "--zone b --wait 5m"},
    {"node drain", "n2 --wait 5m"},
    {"node label", "n2 zone=b rack=r7"},
    {"node list", ""},
    {"node remove", "n4"},
    {"node replace", "n2 n5"},
    {"node replicas", "5"},
    {"node resume", "n2"},
    {"playground", ""},
    {"playground", "--nodes 5 --dir demo --region-size 8MiB"},
    {"put", "user:1 Alice"},
    {"put", "session:1 active --ttl 30m"},
    {"put", "logo --value-file logo.png"},
    {"recover", "n2 n3"},
    {"recover", "n2 n3 --yes"},
    {"region add-peer", "12 4 --learner"},
    {"region check", ""},
    {"region check", "--prefix user:"},
    {"region check", "12 --keep n3"},
    {"region list", "--prefix user: --limit 20"},
    {"region move-peer", "12 15 4"},
    {"region rebuild-peer", "12 15"},
    {"region remove-peer", "12 15"},
    {"region show", "12"},
    {"region show", "--key user:1"},
    {"region split", "12 --at user:5000"},
    {"region transfer-leader", "12 15"},
    {"rollback", "--prefix orders/ --to 2026-01-31T11:59:00Z --dry-run"},
    {"rollback", "--keyspace shop --to 2026-01-30T08:00:00Z --from /mnt/backups"},
    {"rule list", ""},
    {"rule remove", "orders"},
    {"rule set", "orders --prefix order: --replicas 5 --on disk=ssd"},
    {"rule set", "shop --keyspace shop --leader-on zone=a"},
    {"scan", "user:1000 user:2000 --limit 10"},
    {"scan", "--prefix user: --json"},
    {"serve", "--data /var/lib/rutile"},
    {"serve", "--name n1 --cluster n1=10.0.0.1:20160,n2=10.0.0.2:20160,n3=10.0.0.3:20160"},
    {"serve", "--join 10.0.0.1:20160,10.0.0.2:20160 --block-cache-size 8GiB"},
    {"sim", "--time 1m --jobs 2"},
    {"sim", "--seed 4711 --minimize"},
    {"standby promote", "--endpoint b1:20160,b2:20160"},
    {"standby start", "--endpoint b1:20160,b2:20160 --primary a1:20160,a2:20160"},
    {"standby switch", "--endpoint b1:20160,b2:20160"},
    {"status", ""},
    {"status", "--key user:1"},
    {"status", "--wait 1m"},
    {"tidb-sql", "--served"},
    {"txn", ""},
    {"txn", "< transfer.txt"},
    {"upgrade finalize", ""},
    {"upgrade hold", ""},
    {"upgrade show", "--json"},
    {"version", "--json"},
    {"wal dump", "--data /var/lib/rutile --region 12 --from 100"},
    {"wal export", "--data /var/lib/rutile --region 12 --out region-12.log"},
    {"wal import", "--data /var/lib/rutile --in region-12.log --i-accept-data-loss"},
    {"wal stats", "--data /var/lib/rutile"},
    {"wal verify", "--data /var/lib/rutile"},
    {"watch", "user:"},
    {"watch", "--txn account/ --initial --old --json"},
    {"watch", "--txn account/ --since 471350206581178370 --until now"},
};

// In the tables below, each entry has a list of words as its text.
constexpr CatalogEntry kCommandSections[] = {
    {"Server commands", "init serve playground"},
    {"Data commands", "put get delete delete-range scan batch-put cas watch txn keyspace"},
    {"Cluster commands",
     "status node region rule config access cert limit backup rollback standby job fence "
     "copy migrate upgrade gc recover"},
    {"Diagnostic commands", "doctor events debug-bundle wal bench sim"},
};

constexpr CatalogEntry kSimFlagSections[] = {
    {"Run flags", "seed seeds seeds-file script set time jobs twice-every minimize"},
    {"Scenario flags", "scenario list verbs svg"},
    {"Output flags", "out print-script probes log history html html-from html-for trace"},
};

constexpr CatalogEntry kCopyFlagSections[] = {
    {"Source flags",
     "from from-credentials from-keyspace from-tls-ca from-tls-cert from-tls-key from-token-file"},
    {"Destination flags",
     "to to-credentials to-keyspace to-tls-ca to-tls-cert to-tls-key to-token-file"},
};

constexpr CatalogEntry kClientFlagSections[] = {
    {"Workload flags", "workload read-ratio key-bytes value-bytes scan-limit distribution preload"},
    {"Bucket flags", "s3-endpoint s3-region s3-profile s3-role"},
    {"Connection flags", "credentials endpoint timeout-ms tls-ca tls-cert tls-key token-file"},
};

constexpr CatalogEntry kPlaceholders[] = {
    {"ADDRESS,...", "endpoint primary"},
    {"DIR", "data dir standby-of"},
    {"FILE",
     "ca-cert ca-key check-trace config credentials from-credentials to-credentials "
     "history html in out scenario script state svg tidb tls-ca "
     "tls-cert tls-key trace"},
    {"KEY", "key prefix to-prefix start end"},
    {"LABEL", "isolate on leader-on learners-on spread"},
    {"NAME", "name keyspace from-keyspace to-keyspace into-keyspace s3-region s3-profile"},
    {"URL", "s3-endpoint"},
};

// Returns the entry whose text lists `word`, or null.
const CatalogEntry* FindListing(std::span<const CatalogEntry> table, std::string_view word) {
  const auto found = std::ranges::find_if(table, [word](const CatalogEntry& entry) {
    return (" " + std::string(entry.text) + " ").find(" " + std::string(word) + " ") !=
           std::string::npos;
  });
  return found == table.end() ? nullptr : &*found;
}

// Returns `path` without the program's name.
std::string_view WithoutProgram(std::string_view path) {
  const std::size_t space = path.find(' ');
  return space == std::string_view::npos ? "" : path.substr(space + 1);
}

}  // namespace

std::vector<std::string> ExamplesOf(std::string_view path) {
  std::vector<std::string> examples;
  for (const auto& [command, rest] : kExamples) {
    if (command != WithoutProgram(path)) continue;
    examples.push_back(std::string(path).append(rest.empty() ? "" : " ").append(rest));
  }
  return examples;
}

HelpSection SectionOfCommand(std::string_view path) {
  const std::string_view command = WithoutProgram(path);
  if (command.find(' ') != std::string_view::npos) return {.title = "Commands"};
  const CatalogEntry* entry = FindListing(kCommandSections, command);
  if (entry == nullptr) return {.title = "Other commands", .rank = std::size(kCommandSections)};
  return {.title = std::string(entry->key),
          .rank = static_cast<std::size_t>(entry - std::begin(kCommandSections))};
}

HelpSection SectionOfFlag(std::string_view path, std::string_view name, std::string_view group) {
  const std::string_view command = WithoutProgram(path);
  std::span<const CatalogEntry> table = kClientFlagSections;
  if (command == "copy" || command == "migrate start") table = kCopyFlagSections;
  if (command == "sim") table = kSimFlagSections;
  if (group != "Options") return {.title = std::string(group), .rank = table.size() + 1};
  const CatalogEntry* entry = FindListing(table, name);
  if (entry == nullptr) return {.title = "Flags"};
  return {.title = std::string(entry->key),
          .rank = static_cast<std::size_t>(entry - table.data()) + 1};
}

std::string_view PlaceholderOfFlag(std::string_view name) {
  if (name.ends_with("-file") || name.find("-tls-") != std::string_view::npos) return "FILE";
  const CatalogEntry* entry = FindListing(kPlaceholders, name);
  return entry == nullptr ? "TEXT" : entry->key;
}

std::vector<std::string> ChoicesOfFlag(std::string_view name) {
  if (name == "api-version") return {"v1", "v2"};
  if (name == "format") return {"text", "hex", "escaped"};
  return {};
}

}  // namespace rutile::cmd
