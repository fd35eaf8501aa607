<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>assent</groupId>
  <artifactId>assent-server</artifactId>
  <version>@VERSION@</version>
  <description>The archive of assentd and assentctl, for development and tests</description>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.5.1</version>
        <configuration>
          <classifier>@PLATFORM@</classifier>
          <archive><compress>false</compress></archive>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
