<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>cassandra-nodes</artifactId><version>1</version>
<dependencies><dependency><groupId>org.apache.cassandra</groupId><artifactId>cassandra-all</artifactId><version>5.0.5</version></dependency></dependencies></project>
