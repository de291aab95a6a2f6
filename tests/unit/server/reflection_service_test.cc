// SPDX-License-Identifier: Apache-2.0
#include "server/standard/reflection_service.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "google/protobuf/descriptor.pb.h"
#include "grpc/reflection/v1alpha/reflection.grpc.pb.h"
#include "server/rpc/completion_thread.h"

namespace holdfast::server {
namespace {

namespace v1alpha = grpc::reflection::v1alpha;

class Idle final : public OtherWork {
  void Begin() override {}
  void End() override {}
  bool HasWork() override { return false; }
  void Work(bool /*alone*/, size_t /*together*/) override {}
};

class ReflectionServiceTest : public ::testing::Test {
 protected:
  ReflectionServiceTest() : service_(MakeAlphaReflectionService({"holdfast.v1.LockService"})) {
    grpc::ServerBuilder builder;
    builder.RegisterService(service_->methods());
    completions_ = std::make_unique<CompletionThread>(builder.AddCompletionQueue());
    server_ = builder.BuildAndStart();
    service_->Serve(completions_->queue());
    completions_->Start(&idle_);
    stub_ = v1alpha::ServerReflection::NewStub(server_->InProcessChannel({}));
    stream_ = stub_->ServerReflectionInfo(&context_);
  }
  ~ReflectionServiceTest() override {
    stream_->WritesDone();
    EXPECT_TRUE(stream_->Finish().ok());
    server_->Shutdown();
    completions_->Stop();
  }

  v1alpha::ServerReflectionResponse Ask(const v1alpha::ServerReflectionRequest& request) {
    v1alpha::ServerReflectionResponse response;
    EXPECT_TRUE(stream_->Write(request) && stream_->Read(&response));
    return response;
  }

  Idle idle_;
  std::unique_ptr<Service> service_;
  std::unique_ptr<CompletionThread> completions_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<v1alpha::ServerReflection::Stub> stub_;
  grpc::ClientContext context_;
  std::unique_ptr<
      grpc::ClientReaderWriter<v1alpha::ServerReflectionRequest, v1alpha::ServerReflectionResponse>>
      stream_;
};

TEST_F(ReflectionServiceTest, AnswersWhatToolsAsk) {
  v1alpha::ServerReflectionRequest request;
  request.set_list_services("*");
  const auto services = Ask(request).list_services_response();
  ASSERT_EQ(services.service_size(), 1);
  EXPECT_EQ(services.service(0).name(), "holdfast.v1.LockService");

  request.set_file_containing_symbol("holdfast.v1.LockService");
  const auto files = Ask(request).file_descriptor_response();
  google::protobuf::FileDescriptorProto file;
  ASSERT_GT(files.file_descriptor_proto_size(), 1);  // with what it imports
  ASSERT_TRUE(file.ParseFromString(files.file_descriptor_proto(0)));
  EXPECT_EQ(file.name(), "holdfast/v1/lock.proto");

  request.set_file_containing_symbol("holdfast.v1.Nothing");
  EXPECT_EQ(Ask(request).error_response().error_code(), grpc::StatusCode::NOT_FOUND);
  request.set_file_by_filename("holdfast/v1/types.proto");
  EXPECT_EQ(Ask(request).file_descriptor_response().file_descriptor_proto_size() > 0, true);
}

}  // namespace
}  // namespace holdfast::server
