#pragma once

#include "base/status.h"
#include "external_storage/cloud/credentials.h"
#include "external_storage/s3/config.h"

// The sources of temporary credentials. Each call fetches new ones, with one attempt. The error is
// kInvalidArgument for missing or invalid settings, and kUnavailable if a retry may succeed.
namespace rutile::external::s3 {

// Runs the profile's credential_process.
Result<Credentials> RunCredentialProcess(const Config& config, const Profile& profile);

// Calls STS with `source` to assume the profile's role_arn.
Result<Credentials> AssumeRole(const Config& config, const Profile& profile,
                               const Credentials& source);

// Exchanges the token in a file for credentials at STS, as EKS's roles for service accounts do.
// The variables AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE apply unless the profile names a file.
Result<Credentials> AssumeRoleWithWebIdentity(const Config& config, const Profile& profile);

// Asks the credential endpoint of ECS or EKS Pod Identity.
Result<Credentials> FetchContainerCredentials(const Config& config);

// Asks EC2's instance metadata service, with version 2 of its protocol.
Result<Credentials> FetchInstanceCredentials(const Config& config);

}  // namespace rutile::external::s3
