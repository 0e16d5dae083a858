<!-- The connector plugin for TestKafkaConnect with -debezium. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>strandline</groupId>
  <artifactId>debezium</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>io.debezium</groupId><artifactId>debezium-connector-postgres</artifactId><version>3.4.0.Final</version></dependency>
  </dependencies>
</project>
