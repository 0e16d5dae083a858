import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.utils.Exit;

/**
 * Runs Kafka's tools in one JVM. Each line of input has a main class and its arguments. A zero byte
 * follows each tool's output.
 */
public class Tools {
    public static void main(String[] args) throws Exception {
        System.setErr(System.out);
        for (String line : new BufferedReader(new InputStreamReader(System.in, "UTF-8")).lines().toList()) {
            String[] command = line.split(" +", 2);
            var main = Class.forName(command[0]).getMethod("main", String[].class);
            var status = new CompletableFuture<Integer>();
            Exit.setExitProcedure((code, message) -> {
                status.complete(code);
                new CompletableFuture<Void>().join(); // an exit does not return
            });
            new Thread(() -> {
                try {
                    main.invoke(null, new Object[] {command[1].split(" ")});
                    status.complete(0);
                } catch (InvocationTargetException | IllegalAccessException e) {
                    e.printStackTrace();
                    status.complete(1);
                }
            }).start();
            System.out.print("exit " + status.get() + "\0");
        }
        System.out.flush();
        Runtime.getRuntime().halt(0);
    }
}
