<?xml version="1.0" encoding="UTF-8"?>
<!-- Names what the test needs of Maven Central, for dependency:copy-dependencies.  Nothing is built with it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>assent.tests</groupId>
  <artifactId>seata-client</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <!-- The versions stay: they are those of an existing application, and must suit each client that seata.py runs. -->
  <properties>
    <seata.group>org.apache.seata</seata.group>
    <seata.version>2.6.0</seata.version>
    <slf4j.version>2.0.13</slf4j.version>
  </properties>
  <dependencies>
    <dependency><groupId>${seata.group}</groupId><artifactId>seata-all</artifactId><version>${seata.version}</version></dependency>
    <dependency><groupId>com.mysql</groupId><artifactId>mysql-connector-j</artifactId><version>8.0.33</version></dependency>
    <dependency><groupId>org.postgresql</groupId><artifactId>postgresql</artifactId><version>42.7.3</version></dependency>
    <dependency><groupId>com.alibaba</groupId><artifactId>druid</artifactId><version>1.2.23</version></dependency>
    <dependency><groupId>com.fasterxml.jackson.datatype</groupId><artifactId>jackson-datatype-jsr310</artifactId><version>2.13.5</version></dependency>
    <!-- what the client wants for its compressors -->
    <dependency><groupId>at.yawk.lz4</groupId><artifactId>lz4-java</artifactId><version>1.9.0</version></dependency>
    <dependency><groupId>com.github.luben</groupId><artifactId>zstd-jni</artifactId><version>1.5.0-4</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>${slf4j.version}</version></dependency>
  </dependencies>
</project>
