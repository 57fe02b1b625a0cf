import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.annotations.SerializedName;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Highwater's adapter protocol: one JSON request a line on standard input, one answer a line on standard output. */
final class Protocol {
    /** The fields of all acts. */
    static final class Request {
        long id, message, withinMs;
        @SerializedName("do")
        String act;
        List<String> quorum;
        String node, value, from, to;
    }

    /** An error answer. Its kind is "refused", "in-doubt" or "unsupported". */
    static final class Fault extends Exception {
        private static final long serialVersionUID = 1;
        final String kind;

        Fault(String kind, String message) {
            super(message);
            this.kind = kind;
        }
    }

    interface Handler {
        Object handle(Request request) throws Exception;
    }

    /** Answers requests until the suite says goodbye, then ends the process. */
    static void serve(String name, List<String> capabilities, Handler handler) {
        int status = 0;
        try {
            answerAll(name, capabilities, handler);
        } catch (Throwable error) {
            error.printStackTrace();
            status = 1;
        }
        // Otherwise the library's threads would keep the process running.
        System.exit(status);
    }

    private static void answerAll(String name, List<String> capabilities, Handler handler) throws Exception {
        Gson json = new GsonBuilder().serializeNulls().setFieldNamingPolicy(FieldNamingPolicy.LOWER_CASE_WITH_DASHES).create();
        PrintStream answers = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        // Whatever the library prints goes to standard error, where it cannot break the protocol.
        System.setOut(System.err);
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = requests.readLine()) != null; ) {
            Request request = json.fromJson(line, Request.class);
            Map<String, Object> answer = new LinkedHashMap<>(Map.of("id", request.id));
            try {
                answer.put("ok", switch (request.act) {
                    case "hello" -> Map.of("version", 1, "name", name, "capabilities", capabilities);
                    case "bye" -> null;
                    default -> handler.handle(request);
                });
            } catch (Fault fault) {
                answer.put("error", Map.of("kind", fault.kind, "message", String.valueOf(fault.getMessage())));
            } catch (Throwable error) {
                // A failure of the adapter or the library. The next "build" starts afresh.
                error.printStackTrace();
                answer.put("error", Map.of("kind", "broken", "message", error.toString()));
            }
            answers.println(json.toJson(answer));
            if (request.act.equals("bye")) break;
        }
    }
}
