# SPDX-License-Identifier: Apache-2.0
#
# Two Debian packages, one for each program: `cpack -G DEB` in the build folder, once that is built.

set(packaging ${CMAKE_SOURCE_DIR}/deploy/debian)

install(FILES deploy/systemd/holdfastd.service deploy/systemd/holdfastd.socket
  DESTINATION lib/systemd/system COMPONENT holdfastd)
install(FILES ${packaging}/holdfastd.yaml DESTINATION /etc/holdfast COMPONENT holdfastd)
install(FILES ${packaging}/copyright DESTINATION share/doc/holdfast-daemon COMPONENT holdfastd)
install(FILES ${packaging}/copyright DESTINATION share/doc/holdfast-client COMPONENT holdfast)

# scripts/build-deb generates these from the built programs.
set(share ${CMAKE_BINARY_DIR}/share)
install(DIRECTORY ${share}/man/man8 DESTINATION share/man COMPONENT holdfastd OPTIONAL)
install(DIRECTORY ${share}/man/man1 DESTINATION share/man COMPONENT holdfast OPTIONAL)
install(DIRECTORY ${share}/bash-completion ${share}/zsh ${share}/fish DESTINATION share COMPONENT holdfast OPTIONAL)

set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON) # what is built is packed, tests or not

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_CONTACT "The Holdfast developers")
set(CPACK_COMPONENTS_ALL holdfastd holdfast)
set(CPACK_STRIP_FILES ON)

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_RELEASE 1)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)

set(CPACK_DEBIAN_HOLDFASTD_PACKAGE_NAME holdfast-daemon)
set(CPACK_DEBIAN_HOLDFASTD_PACKAGE_DEPENDS passwd)
set(CPACK_DEBIAN_HOLDFASTD_PACKAGE_SUGGESTS "holdfast-client, redis-server")
set(CPACK_COMPONENT_HOLDFASTD_DESCRIPTION
  "lock service for the programs of a machine
Keeps locks in a Redis that runs already, or in a store of its own, renews
them while their holder lives, and frees them when it dies. Programs talk gRPC
to it.")
set(CPACK_DEBIAN_HOLDFASTD_PACKAGE_CONTROL_EXTRA
  ${packaging}/conffiles ${packaging}/postinst ${packaging}/prerm ${packaging}/postrm)

set(CPACK_DEBIAN_HOLDFAST_PACKAGE_NAME holdfast-client)
set(CPACK_DEBIAN_HOLDFAST_PACKAGE_SUGGESTS holdfast-daemon)
set(CPACK_COMPONENT_HOLDFAST_DESCRIPTION
  "command line of the lock service Holdfast
Runs commands and cron jobs under a lock, shows who holds what, and takes locks
from whoever has them.")

include(CPack)
