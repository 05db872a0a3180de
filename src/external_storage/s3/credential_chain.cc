#include "external_storage/s3/credential_chain.h"

#include <string>

#include "external_storage/s3/config.h"
#include "external_storage/s3/providers.h"

namespace rutile::external::s3 {
namespace {

constexpr int kMaxProfileChain = 8;

Status BadProfile(const Profile& profile, const std::string& why) {
  return Status(Code::kInvalidArgument, "the AWS profile " + profile.name + " " + why);
}

Result<Credentials> KeysInEnvironment(const System& system) {
  Credentials credentials{.access_key = system.Variable("AWS_ACCESS_KEY_ID"),
                          .secret_key = system.Variable("AWS_SECRET_ACCESS_KEY"),
                          .session_token = system.Variable("AWS_SESSION_TOKEN"),
                          .source = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"};
  if (!credentials.access_key.empty() && !credentials.secret_key.empty()) return credentials;
  return Status(Code::kInvalidArgument, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY together");
}

// Returns the credentials that a profile has without assuming its role.
Result<Credentials> OwnCredentials(const Config& config, const Profile& profile) {
  Credentials credentials{.access_key = profile.Get("aws_access_key_id"),
                          .secret_key = profile.Get("aws_secret_access_key"),
                          .session_token = profile.Get("aws_session_token"),
                          .source = "the profile " + profile.name};
  if (!credentials.access_key.empty() && !credentials.secret_key.empty()) return credentials;
  if (!credentials.access_key.empty() || !credentials.secret_key.empty()) {
    return BadProfile(profile, "needs both aws_access_key_id and aws_secret_access_key");
  }
  if (!profile.Get("credential_process").empty()) return RunCredentialProcess(config, profile);
  if (!profile.Get("sso_session").empty() || !profile.Get("sso_start_url").empty()) {
    return BadProfile(profile,
                      "uses single sign-on, which is not supported; use a profile whose "
                      "credential_process is `aws configure export-credentials --profile " +
                          profile.name + "`");
  }
  return Status(Code::kInvalidArgument,
                "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, add keys "
                "to the profile " +
                    profile.name + " (" + config.profiles().files() +
                    "), or pass --s3-role web-identity, container or instance");
}

// This is the only caller of the providers that need --s3-role.
Result<Credentials> RequestedRole(const Config& config, const Profile& profile) {
  switch (config.options().role) {
    case Role::kWebIdentity: return AssumeRoleWithWebIdentity(config, profile);
    case Role::kContainer: return FetchContainerCredentials(config);
    case Role::kInstance: return FetchInstanceCredentials(config);
    case Role::kNone: break;
  }
  return OwnCredentials(config, profile);
}

// A profile cannot turn on a role by itself.
Result<Credentials> RoleIfRequested(const Config& config, const Profile& profile, Role role,
                                    const std::string& flag_value) {
  if (config.options().role == role) return RequestedRole(config, profile);
  return BadProfile(profile, "uses a role that must be requested; pass --s3-role " + flag_value);
}

Result<Credentials> ProfileCredentials(const Config& config, const Profile& profile, int depth);

// Returns the credentials with which the profile assumes its role.
Result<Credentials> SourceCredentials(const Config& config, const Profile& profile, int depth) {
  if (const std::string name = profile.Get("source_profile"); !name.empty()) {
    if (depth == kMaxProfileChain) return BadProfile(profile, "is in a loop of source_profile");
    RUTILE_ASSIGN_OR_RETURN(const Profile source, config.profiles().Find(name));
    // Keys end the chain, even in a profile that also has a role.
    if (name == profile.name || !source.Get("aws_access_key_id").empty()) {
      return RequestedRole(config, source);
    }
    return ProfileCredentials(config, source, depth + 1);
  }
  const std::string source = profile.Get("credential_source");
  if (source == "Environment") return KeysInEnvironment(config.system());
  if (source == "EcsContainer") {
    return RoleIfRequested(config, profile, Role::kContainer, "container");
  }
  if (source == "Ec2InstanceMetadata") {
    return RoleIfRequested(config, profile, Role::kInstance, "instance");
  }
  return BadProfile(profile,
                    "has a role_arn, so it needs a source_profile or a valid credential_source");
}

Result<Credentials> ProfileCredentials(const Config& config, const Profile& profile, int depth) {
  if (profile.Get("role_arn").empty()) return RequestedRole(config, profile);
  if (!profile.Get("web_identity_token_file").empty()) {
    return RoleIfRequested(config, profile, Role::kWebIdentity, "web-identity");
  }
  if (!profile.Get("mfa_serial").empty()) {
    return BadProfile(profile, "needs an MFA code, which is not supported; use credential_process");
  }
  RUTILE_ASSIGN_OR_RETURN(const Credentials source, SourceCredentials(config, profile, depth));
  return AssumeRole(config, profile, source);
}

}  // namespace

Result<Credentials> LoadCredentials(const Options& options, const System& system) {
  const bool has_variables = !system.Variable("AWS_ACCESS_KEY_ID").empty() ||
                             !system.Variable("AWS_SECRET_ACCESS_KEY").empty();
  if (has_variables && options.role == Role::kNone && options.profile.empty()) {
    return KeysInEnvironment(system);
  }
  RUTILE_ASSIGN_OR_RETURN(const Config config, Config::Load(options, system));
  return ProfileCredentials(config, config.profile(), 0);
}

}  // namespace rutile::external::s3
