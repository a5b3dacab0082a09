import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.FileDescriptor;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;

/**
 * The line protocol of the drivers: one JSON object per line, each stamped with the wall clock in nanoseconds; and the credentials that
 * a program is told.
 */
final class Lines {
    static final ObjectMapper JSON = new ObjectMapper();
    private static final PrintStream OUT =
            new PrintStream(new FileOutputStream(FileDescriptor.out), false, StandardCharsets.UTF_8);

    private Lines() {}

    static long now() {
        Instant i = Instant.now();
        return i.getEpochSecond() * 1_000_000_000L + i.getNano();
    }

    static ObjectNode event(String ev) {
        return JSON.createObjectNode().put("t", now()).put("ev", ev);
    }

    static void print(JsonNode node) {
        String line = node.toString() + "\n";
        synchronized (OUT) {
            OUT.print(line);
            OUT.flush();
        }
    }

    static void error(Throwable e, boolean fatal) {
        print(event("err").put("fatal", fatal).put("msg", e.getClass().getSimpleName() + ": " + e.getMessage()));
    }

    /** The settings with which a client gets in. */
    static void credentials(Properties p, JsonNode told) {
        JsonNode given = told.path("credentials");
        boolean tls = given.hasNonNull("ca");
        boolean login = given.hasNonNull("mechanism");
        if (tls || login) {
            p.put("security.protocol", (login ? "SASL_" : "") + (tls ? "SSL" : "PLAINTEXT"));
        }
        if (tls) {
            p.put("ssl.truststore.type", "PEM");
            p.put("ssl.truststore.location", given.get("ca").asText());
        }
        if (given.hasNonNull("keystore")) {
            p.put("ssl.keystore.type", "PEM");
            p.put("ssl.keystore.location", given.get("keystore").asText());
        }
        if (login) {
            login(p, given);
        }
    }

    private static void login(Properties p, JsonNode given) {
        String mechanism = given.get("mechanism").asText();
        String security = "org.apache.kafka.common.security.";
        p.put("sasl.mechanism", mechanism);
        if (mechanism.equals("OAUTHBEARER")) {
            String url = "file://" + given.get("token").asText();
            // Without this the client reads no file.
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
            p.put("sasl.oauthbearer.token.endpoint.url", url);
            p.put("sasl.login.callback.handler.class", security + "oauthbearer.OAuthBearerLoginCallbackHandler");
            // The defaults leave no room in a token of a minute.
            p.put("sasl.login.refresh.min.period.seconds", "1");
            p.put("sasl.login.refresh.buffer.seconds", "1");
            p.put("sasl.jaas.config", security + "oauthbearer.OAuthBearerLoginModule required;");
            return;
        }
        String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
        p.put("sasl.jaas.config", String.format("%s%s required username=\"%s\" password=\"%s\";",
                security, module, given.get("user").asText(), given.get("password").asText()));
    }

    /** Opened by the line "stop" or by the end of the standard input. */
    static CountDownLatch stopSignal() {
        CountDownLatch stop = new CountDownLatch(1);
        Thread reader = new Thread(() -> {
            try (BufferedReader in = new BufferedReader(new InputStreamReader(System.in))) {
                String line;
                do {
                    line = in.readLine();
                } while (line != null && !line.trim().equals("stop"));
            } catch (IOException e) {
                // A broken input ends the run just as its end does.
            }
            stop.countDown();
        }, "stdin");
        reader.setDaemon(true);
        reader.start();
        return stop;
    }
}
