<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>assent</groupId>
    <artifactId>assent-parent</artifactId>
    <version>0.8.0</version>
  </parent>
  <!-- A module of its own, because no application can start with the class path that compiles it. -->
  <artifactId>assent-spring-boot-health</artifactId>
  <description>The starter's health indicator for Actuator</description>

  <dependencies>
    <dependency>
      <groupId>assent</groupId>
      <artifactId>assent-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-autoconfigure</artifactId>
    </dependency>
    <!-- The health indicators of Spring Boot 3 and 4; an application has at most one of these. -->
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-actuator</artifactId>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-health</artifactId>
      <version>4.2.1</version>
      <optional>true</optional>
      <exclusions>
        <exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
