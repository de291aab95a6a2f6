// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace holdfast::server {

// Points OpenSSL at the distribution's CA bundle if its own default is missing, as it is for the
// OpenSSL in the archive. SSL_CERT_FILE and SSL_CERT_DIR take precedence. Changes the environment,
// so call it before starting threads.
void UseSystemCaBundle();

}  // namespace holdfast::server
