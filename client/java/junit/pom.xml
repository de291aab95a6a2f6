<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>example.holdfast</groupId>
    <artifactId>holdfast-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>holdfast-junit</artifactId>
  <dependencies>
    <dependency>
      <groupId>example.holdfast</groupId>
      <artifactId>holdfast-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>${junit.version}</version>
      <!-- The application's version applies, and TestServer alone needs none. -->
      <scope>provided</scope>
    </dependency>
    <dependency>
      <!-- Mockito without the inline mock maker, which could also mock final classes. -->
      <groupId>org.mockito</groupId>
      <artifactId>mockito-subclass</artifactId>
      <version>5.24.0</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
