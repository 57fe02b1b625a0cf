import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The line protocol of specs/adapter.md, shared by all Java adapters. */
final class Protocol {
    private Protocol() {}

    /** An error response. */
    static final class Failure extends RuntimeException {
        private static final long serialVersionUID = 1;
        final String kind;

        Failure(String kind, String message) {
            super(message, null, false, false);
            this.kind = kind;
        }
    }

    /** A request's fields. */
    record Request(JsonObject fields) {
        String act() {
            return text("do");
        }

        String text(String key) {
            return fields.get(key).getAsString();
        }

        long number(String key) {
            return fields.get(key).getAsLong();
        }

        List<String> quorum() {
            List<String> names = new ArrayList<>();
            fields.getAsJsonArray("quorum").forEach(name -> names.add(name.getAsString()));
            return names;
        }

        Failure unsupported() {
            return new Failure("unsupported", "no " + act() + " here");
        }
    }

    /** Handles every act except hello. */
    interface Acts {
        Object act(Request request) throws Exception;
    }

    /** Answers requests until bye or the end of the input, and ends the process. */
    static void serve(String name, List<String> capabilities, Acts acts) throws IOException {
        PrintStream answers = System.out;
        System.setOut(System.err);
        Gson gson = new GsonBuilder().serializeNulls().create();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            Request request = new Request(gson.fromJson(line, JsonObject.class));
            Map<String, Object> answer = new HashMap<>(Map.of("id", request.number("id")));
            try {
                boolean isHello = request.act().equals("hello");
                answer.put("ok", isHello ? Map.of("version", 1, "name", name, "capabilities", capabilities) : acts.act(request));
            } catch (Failure failure) {
                answer.put("error", Map.of("kind", failure.kind, "message", failure.getMessage()));
            } catch (Throwable error) {
                error.printStackTrace();
                answer.put("error", Map.of("kind", "broken", "message", error.toString()));
            }
            answers.println(gson.toJson(answer));
            answers.flush();
            if (request.act().equals("bye")) {
                break;
            }
        }
        // The libraries leave threads and shutdown hooks behind.
        Runtime.getRuntime().halt(0);
    }
}
