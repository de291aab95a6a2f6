// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace holdfast::server {

// The release's OpenSSL and libpq were not built for this system. Points them at the distribution's
// CA bundle and pg_service.conf, unless SSL_CERT_FILE, SSL_CERT_DIR or PGSYSCONFDIR name others.
// Changes the environment, so call it before starting threads.
void UseSystemFiles();

}  // namespace holdfast::server
