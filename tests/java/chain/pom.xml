<?xml version="1.0" encoding="UTF-8"?>
<!-- Names what the Spring services of the chain need.  Nothing is built with it.  java.py sets boot.version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>assent.tests</groupId>
  <artifactId>java-chain</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <openfeign.version>4.3.0</openfeign.version> <!-- for Spring Boot 3.5 -->
  </properties>
  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId><artifactId>spring-boot-dependencies</artifactId>
        <version>${boot.version}</version>
        <type>pom</type><scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency><groupId>assent</groupId><artifactId>assent-spring-boot-starter</artifactId><version>0.8.0</version></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-data-jpa</artifactId></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-web</artifactId></dependency>
    <dependency><groupId>org.springframework</groupId><artifactId>spring-webflux</artifactId></dependency>
    <dependency><groupId>org.springframework.cloud</groupId><artifactId>spring-cloud-starter-openfeign</artifactId>
      <version>${openfeign.version}</version>
    </dependency>
  </dependencies>
  <!-- Each is named after the first version of Spring Boot that needs it. -->
  <profiles>
    <profile>
      <id>boot-4.0</id>
      <properties><openfeign.version>5.1.1</openfeign.version></properties>
      <dependencies>
        <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-restclient</artifactId></dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
