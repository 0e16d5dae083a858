import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HexFormat;
import java.util.Scanner;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Reads lines of "RULES SUBJECT" in hex. Prints each name in hex, or an empty line for a failure. */
public class Names {
    public static void main(String[] args) {
        HexFormat hex = HexFormat.of();
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String[] fields = input.nextLine().split(" ");
            try {
                String rules = new String(hex.parseHex(fields[0]), UTF_8);
                String subject = new X500Principal(hex.parseHex(fields[1])).getName();
                System.out.println(hex.formatHex(SslPrincipalMapper.fromRules(rules).getName(subject).getBytes(UTF_8)));
            } catch (Exception refused) {
                System.out.println();
            }
        }
    }
}
