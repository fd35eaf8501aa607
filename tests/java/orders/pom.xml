<?xml version="1.0" encoding="UTF-8"?>
<!-- Names what the benchmark of orders needs.  Nothing is built with it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>assent.tests</groupId>
  <artifactId>java-orders</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <boot.version>3.5.16</boot.version>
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
    <dependency><groupId>assent</groupId><artifactId>assent-spring-boot-starter</artifactId><version>0.7.0</version></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-web</artifactId></dependency>
    <dependency><groupId>io.seata</groupId><artifactId>seata-spring-boot-starter</artifactId><version>2.0.0</version></dependency>
  </dependencies>
</project>
