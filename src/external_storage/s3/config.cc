#include "external_storage/s3/config.h"

#include <strings.h>

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <string_view>

#include "base/printable.h"
#include "base/text.h"

namespace rutile::external::s3 {
namespace {

std::string FirstNonEmpty(std::initializer_list<std::string> values) {
  for (const std::string& value : values) {
    if (!value.empty()) return value;
  }
  return {};
}

// Amazon's wildcard certificate covers one label, so a name with dots does not qualify.
bool IsDnsLabel(const std::string& name) {
  return name.size() >= 3 && name.size() <= 63 && name.front() != '-' && name.back() != '-' &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos;
}

bool IsIpAddress(const std::string& host) {
  return host.starts_with('[') || host.find_first_not_of("0123456789.") == std::string::npos;
}

// Accepts names such as "us-gov-west-1". Other names below amazonaws.com, such as "s3-us-west-1"
// and "compute-1", lead to hosts that Amazon's customers control.
bool IsAmazonRegion(std::string_view region) {
  const std::size_t number = region.find_first_not_of("abcdefghijklmnopqrstuvwxyz-");
  return number != std::string_view::npos && region.substr(0, number).ends_with('-') &&
         region.find_first_not_of("0123456789", number) == std::string_view::npos &&
         std::ranges::count(region, '-') >= 2;
}

Status NotARegion(const std::string& region) {
  return Status(Code::kInvalidArgument,
                Printable(region) + " is not a region; give a name such as eu-central-1");
}

Result<Url> ParseEndpoint(const std::string& text, const std::string& service) {
  Result<Url> url = Url::Parse(text);
  if (url.ok() && !url.value().query.empty()) {
    url = Status(Code::kInvalidArgument, "the URL must not contain a query");
  }
  if (!url.ok()) return url.status().WithContext("the endpoint of " + service);
  return url;
}

}  // namespace

bool IsTrue(const std::string& value) { return ::strcasecmp(value.c_str(), "true") == 0; }

Result<Config> Config::Load(const Options& options, const System& system) {
  RUTILE_ASSIGN_OR_RETURN(Profiles profiles, Profiles::Load(system));
  const std::string name = FirstNonEmpty({options.profile, system.Variable("AWS_PROFILE"),
                                          system.Variable("AWS_DEFAULT_PROFILE"), "default"});
  RUTILE_ASSIGN_OR_RETURN(Profile profile, profiles.Find(name));
  Config config(options, system, std::move(profiles), std::move(profile));
  RUTILE_RETURN_IF_ERROR(config.CheckRegion());
  return config;
}

Result<Config> Config::ForRequest(const std::string& endpoint, const std::string& region) const {
  Config config(*this);
  config.options_.endpoint = endpoint;
  config.options_.region = region;
  RUTILE_RETURN_IF_ERROR(config.CheckRegion());
  if (!region.empty() && config.CustomS3Endpoint().empty() && !IsAmazonRegion(region)) {
    return NotARegion(region);
  }
  return config;
}

Status Config::CheckRegion() const {
  // The region becomes part of a host name and of a header.
  const std::string region = Region();
  const auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  };
  const bool is_valid = region.size() <= kMaxLabelBytes && std::ranges::all_of(region, is_allowed);
  return is_valid ? Status() : NotARegion(region);
}

std::string Config::Setting(const std::string& variable, const std::string& setting) const {
  return FirstNonEmpty({system_.Variable(variable), profile_.Get(setting)});
}

bool Config::IsEnabled(const std::string& variable, const std::string& setting) const {
  return IsTrue(Setting(variable, setting));
}

std::string Config::Region() const {
  return FirstNonEmpty({options_.region, system_.Variable("AWS_REGION"),
                        Setting("AWS_DEFAULT_REGION", "region"), "us-east-1"});
}

std::string Config::CaFile() const {
  return FirstNonEmpty({Setting("AWS_CA_BUNDLE", "ca_bundle"), system_.Variable("SSL_CERT_FILE")});
}

Result<int> Config::MaxAttempts() const {
  const std::string text = Setting("AWS_MAX_ATTEMPTS", "max_attempts");
  if (text.empty()) return 0;
  if (const int attempts = ParseInteger<int>(text).value_or(0); attempts > 0) return attempts;
  return Status(Code::kInvalidArgument,
                "AWS_MAX_ATTEMPTS or max_attempts is " + Printable(text) + "; give 1 or more");
}

std::string Config::CustomEndpoint(const std::string& service, const std::string& variable) const {
  if (IsEnabled("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "ignore_configured_endpoint_urls")) {
    return {};
  }
  return FirstNonEmpty({system_.Variable(variable), system_.Variable("AWS_ENDPOINT_URL"),
                        profiles_.EndpointOf(profile_, service)});
}

std::string Config::AmazonEndpoint(const std::string& service) const {
  const std::string region = Region();
  std::string url = "https://" + service;
  // In GovCloud, the regular endpoints of STS are the FIPS endpoints.
  if (IsEnabled("AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint") &&
      (service == "s3" || !region.starts_with("us-gov-"))) {
    url += "-fips";
  }
  if (service == "s3" && IsEnabled("AWS_USE_DUALSTACK_ENDPOINT", "use_dualstack_endpoint")) {
    url += ".dualstack";
  }
  return url + "." + region + (region.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com");
}

std::string Config::CustomS3Endpoint() const {
  return FirstNonEmpty({options_.endpoint, CustomEndpoint("s3", "AWS_ENDPOINT_URL_S3")});
}

Result<Url> Config::S3Endpoint(const std::string& bucket) const {
  const std::string custom = CustomS3Endpoint();
  if (custom.empty() && bucket.ends_with("--x-s3")) {
    return Status(Code::kInvalidArgument,
                  "directory buckets are not supported; use a general purpose bucket");
  }
  return ParseEndpoint(custom.empty() ? AmazonEndpoint("s3") : custom, "S3");
}

Result<Url> Config::BucketUrl(const std::string& bucket, bool force_path_style) const {
  RUTILE_ASSIGN_OR_RETURN(Url url, S3Endpoint(bucket));
  if (force_path_style || !IsDnsLabel(bucket) || IsIpAddress(url.host)) return url.Append(bucket);
  url.host = bucket + "." + url.host;
  return url;
}

Result<Url> Config::BucketUrl(const std::string& bucket) const {
  RUTILE_ASSIGN_OR_RETURN(Url url, S3Endpoint(bucket));
  const std::string style = FirstNonEmpty({profile_.Get("s3.addressing_style"), "auto"});
  if (style != "auto" && style != "path" && style != "virtual") {
    return Status(Code::kInvalidArgument,
                  "addressing_style is " + Printable(style) + "; give auto, path or virtual");
  }
  if (style == "virtual" || (style == "auto" && CustomS3Endpoint().empty() && IsDnsLabel(bucket))) {
    url.host = bucket + "." + url.host;
    return url;
  }
  return url.Append(bucket);
}

Result<Url> Config::StsUrl() const {
  return ParseEndpoint(
      FirstNonEmpty({CustomEndpoint("sts", "AWS_ENDPOINT_URL_STS"), AmazonEndpoint("sts")}), "STS");
}

}  // namespace rutile::external::s3
