#pragma once

#include <string>
#include <utility>

#include "base/status.h"
#include "external_storage/cloud/http.h"
#include "external_storage/cloud/options.h"
#include "external_storage/cloud/system.h"
#include "external_storage/s3/profiles.h"

namespace rutile::external::s3 {

// Resolves settings as the AWS tools do: a flag overrides an environment variable, which overrides
// the profile. It makes no network calls. Invalid settings give kInvalidArgument. Immutable and
// thread-safe.
class Config {
 public:
  // Reads the profile files. `system` must outlive the result.
  static Result<Config> Load(const Options& options, const System& system);

  // Returns a copy for the endpoint and the region of a request, without reading any file. An empty
  // one keeps the default. The region is untrusted, so it cannot select a host other than S3's.
  Result<Config> ForRequest(const std::string& endpoint, const std::string& region) const;

  // Returns the variable, or else the selected profile's setting, or else an empty string.
  std::string Setting(const std::string& variable, const std::string& setting) const;

  std::string Region() const;
  // Returns an empty string for the system's certificate authorities.
  std::string CaFile() const;
  // Returns zero unless it is set.
  Result<int> MaxAttempts() const;
  // Returns the URL to which object keys are appended.
  Result<Url> BucketUrl(const std::string& bucket) const;
  // The same, but ignores the profile's addressing style. It uses the path style also if the bucket
  // or the endpoint cannot form a host name.
  Result<Url> BucketUrl(const std::string& bucket, bool force_path_style) const;
  Result<Url> StsUrl() const;

  const Options& options() const { return options_; }
  const System& system() const { return system_; }
  const Profiles& profiles() const { return profiles_; }
  const Profile& profile() const { return profile_; }

 private:
  Config(Options options, const System& system, Profiles profiles, Profile profile)
      : options_(std::move(options)),
        system_(system),
        profiles_(std::move(profiles)),
        profile_(std::move(profile)) {}

  Status CheckRegion() const;
  std::string CustomS3Endpoint() const;
  Result<Url> S3Endpoint(const std::string& bucket) const;
  bool IsEnabled(const std::string& variable, const std::string& setting) const;
  // Returns an empty string unless the environment or the profile replaces Amazon's endpoint.
  std::string CustomEndpoint(const std::string& service, const std::string& variable) const;
  std::string AmazonEndpoint(const std::string& service) const;

  Options options_;
  const System& system_;
  Profiles profiles_;
  Profile profile_;
};

// Returns whether `value` is "true", in any case.
bool IsTrue(const std::string& value);

}  // namespace rutile::external::s3
