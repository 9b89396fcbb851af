import java.net.InetAddress;
import java.util.stream.Collectors;
import org.apache.cassandra.tools.NodeProbe;

/**
 * Prints the replicas of many keys, with the call that `nodetool getendpoints` makes for one key.
 * The arguments are: -p JMX_PORT KEYSPACE TABLE KEY...
 */
public class Endpoints {
    public static void main(String[] args) throws Exception {
        try (NodeProbe probe = new NodeProbe("127.0.0.1", Integer.parseInt(args[1]))) {
            for (int i = 4; i < args.length; i++) {
                System.out.println(probe.getEndpoints(args[2], args[3], args[i]).stream()
                        .map(InetAddress::getHostAddress).collect(Collectors.joining(" ")));
            }
        }
    }
}
