version: v2
modules:
  - path: proto
    lint:
      use:
        - STANDARD
      ignore: # their names are gRPC's
        - proto/grpc
  - path: src/store/memory
    lint:
      use:
        - STANDARD
      except: # it is no interface: its folder is where it is used, its version is in each record
        - PACKAGE_DIRECTORY_MATCH
        - PACKAGE_VERSION_SUFFIX
lint:
  use:
    - STANDARD
breaking:
  use:
    - FILE
  except: # the previous release has no go_package, so no Go code can depend on it
    - FILE_SAME_GO_PACKAGE
