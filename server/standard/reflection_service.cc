// SPDX-License-Identifier: Apache-2.0
#include "server/standard/reflection_service.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <set>
#include <utility>

#include "grpc/reflection/v1/reflection.grpc.pb.h"
#include "grpc/reflection/v1alpha/reflection.grpc.pb.h"
#include "server/codec/decode.h"

namespace holdfast::server {
namespace {

namespace v1alpha = grpc::reflection::v1alpha;
using google::protobuf::DescriptorPool;
using google::protobuf::FileDescriptor;

// The file of v1 has no messages, so without this reference the linker leaves its descriptor out.
[[gnu::used]] const void* const kV1Descriptor =
    &descriptor_table_grpc_2freflection_2fv1_2freflection_2eproto;

void AddWithImports(const FileDescriptor& file, std::set<const FileDescriptor*>& seen,
                    v1alpha::FileDescriptorResponse& to) {
  if (!seen.insert(&file).second) return;
  google::protobuf::FileDescriptorProto text;
  file.CopyTo(&text);
  to.add_file_descriptor_proto(text.SerializeAsString());
  for (int i = 0; i < file.dependency_count(); ++i) AddWithImports(*file.dependency(i), seen, to);
}

void SetNotFound(v1alpha::ServerReflectionResponse& response) {
  response.mutable_error_response()->set_error_code(grpc::StatusCode::NOT_FOUND);
  response.mutable_error_response()->set_error_message("not found");
}

void SetFile(const FileDescriptor* file, v1alpha::ServerReflectionResponse& response) {
  if (file == nullptr) return SetNotFound(response);
  std::set<const FileDescriptor*> seen;
  AddWithImports(*file, seen, *response.mutable_file_descriptor_response());
}

// There are no extensions: asked for one it is not found, asked for all of a message there are
// none.
void Answer(const v1alpha::ServerReflectionRequest& request,
            const std::vector<std::string>& services, v1alpha::ServerReflectionResponse& response) {
  const DescriptorPool& pool = *DescriptorPool::generated_pool();
  switch (request.message_request_case()) {
    case v1alpha::ServerReflectionRequest::kFileByFilename:
      return SetFile(pool.FindFileByName(request.file_by_filename()), response);
    case v1alpha::ServerReflectionRequest::kFileContainingSymbol:
      return SetFile(pool.FindFileContainingSymbol(request.file_containing_symbol()), response);
    case v1alpha::ServerReflectionRequest::kAllExtensionNumbersOfType:
      if (pool.FindMessageTypeByName(request.all_extension_numbers_of_type()) == nullptr) break;
      response.mutable_all_extension_numbers_response()->set_base_type_name(
          request.all_extension_numbers_of_type());
      return;
    case v1alpha::ServerReflectionRequest::kListServices:
      for (const std::string& name : services) {
        response.mutable_list_services_response()->add_service()->set_name(name);
      }
      return;
    case v1alpha::ServerReflectionRequest::kFileContainingExtension:
    case v1alpha::ServerReflectionRequest::MESSAGE_REQUEST_NOT_SET:
      break;
  }
  SetNotFound(response);
}

// Answers one request after the other.
class ReflectionCall final : public CallOver<SessionTransport> {
 public:
  static void Start(std::unique_ptr<SessionTransport> call,
                    const std::vector<std::string>& services) {
    auto* const self = new ReflectionCall(std::move(call), services);
    self->StartRead(&self->incoming_);
  }

 private:
  ReflectionCall(std::unique_ptr<SessionTransport> call, const std::vector<std::string>& services)
      : CallOver(std::move(call)), services_(services) {}

  void OnReadDone(bool ok) override {
    if (!ok) return Finish(grpc::Status::OK);
    v1alpha::ServerReflectionResponse response;
    v1alpha::ServerReflectionRequest& request = *response.mutable_original_request();
    if (const absl::Status status = Decode(incoming_, request); !status.ok()) {
      return Finish({grpc::StatusCode::INVALID_ARGUMENT, std::string(status.message())});
    }
    response.set_valid_host(request.host());
    Answer(request, services_, response);
    StartWrite(Encode(response));
  }
  void OnWriteDone(bool /*ok*/) override { StartRead(&incoming_); }  // fails where the write did
  void OnDone() override { delete this; }

  const std::vector<std::string>& services_;
  grpc::ByteBuffer incoming_;
};

template <typename Version>
class ReflectionService final
    : public ServiceOf<typename Version::template WithRawMethod_ServerReflectionInfo<
          typename Version::Service>> {
 public:
  explicit ReflectionService(std::vector<std::string> services) : services_(std::move(services)) {}

  void Serve(grpc::ServerCompletionQueue* queue) override {
    Method<SessionTransport>::Serve(
        [this, queue](SessionTransport& next, void* tag) {
          this->methods_.RequestServerReflectionInfo(&next.context, &next.stream, queue, queue,
                                                     tag);
        },
        [this](auto call) { ReflectionCall::Start(std::move(call), services_); });
  }

 private:
  const std::vector<std::string> services_;
};

}  // namespace

std::unique_ptr<Service> MakeReflectionService(std::vector<std::string> services) {
  return std::make_unique<ReflectionService<grpc::reflection::v1::ServerReflection>>(
      std::move(services));
}

std::unique_ptr<Service> MakeAlphaReflectionService(std::vector<std::string> services) {
  return std::make_unique<ReflectionService<v1alpha::ServerReflection>>(std::move(services));
}

}  // namespace holdfast::server
