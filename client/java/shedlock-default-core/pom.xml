<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>example.holdfast</groupId>
    <artifactId>holdfast-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>holdfast-shedlock-default-core</artifactId>
  <packaging>pom</packaging>
  <description>
    Supplies shedlock-core to applications that have no other ShedLock dependency. Maven picks the nearest version of
    an artifact, so this extra level lets the version of the application's own ShedLock modules win.
  </description>
  <dependencies>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-core</artifactId>
      <version>${shedlock.version}</version>
    </dependency>
  </dependencies>
</project>
