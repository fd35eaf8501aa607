<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>assent</groupId>
    <artifactId>assent-parent</artifactId>
    <version>0.8.0</version>
  </parent>
  <artifactId>assent-junit</artifactId>
  <description>A development node for the tests of JUnit and Spring Boot</description>

  <dependencies>
    <dependency>
      <groupId>assent</groupId>
      <artifactId>assent-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>assent</groupId>
      <artifactId>assent-spring-boot</artifactId>
      <version>${project.version}</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-test</artifactId>
      <optional>true</optional>
    </dependency>
  </dependencies>
</project>
