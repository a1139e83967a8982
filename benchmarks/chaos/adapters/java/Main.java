// The adapter of the Java libraries; the argument selects one. Protocol: docs/fault-injection.md#adapters.
import java.util.*;
import java.util.stream.Collectors;
import org.yaml.snakeyaml.Yaml;

public class Main {
  static String name;
  static Library library;

  static Map<String, Object> answer(Map<String, Object> request) throws Exception {
    switch ((String) request.get("do")) {
      case "hello":
        List<String> servers = ((List<?>) request.get("servers")).stream().map(String::valueOf).toList();
        return Map.of("can", library.open(servers), "name", name, "version", library.version());
      case "acquire":
        long ttlMs = ((Number) request.get("ttlMs")).longValue();
        long waitMs = ((Number) request.get("waitMs")).longValue();
        return library.acquire((String) request.get("key"), ttlMs, waitMs, (Boolean) request.get("keep"));
      case "release":
        library.release();
        return Map.of();
      case "clock":
        return Map.of();
      default:
        throw new Exception("no such call");
    }
  }

  static double now() {
    return System.nanoTime() / 1e6;
  }

  static void say(Map<String, Object> message) {
    System.out.println(json(message));
  }

  /** Redisson's YAML dependency parses JSON, but none of its dependencies writes it. */
  static String json(Object value) {
    if (value instanceof Map<?, ?> map)
      return map.entrySet().stream()
          .map(entry -> json(entry.getKey()) + ":" + json(entry.getValue()))
          .collect(Collectors.joining(",", "{", "}"));
    if (value instanceof List<?> list)
      return list.stream().map(Main::json).collect(Collectors.joining(",", "[", "]"));
    if (value instanceof String text) return '"' + text.replaceAll("[\\p{Cntrl}\"\\\\]", " ") + '"';
    return String.valueOf(value);
  }

  public static void main(String[] args) {
    name = String.join(" ", args);
    library = new RedissonLocks(name);
    for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); ) {
      Map<String, Object> request = new Yaml().load(lines.nextLine());
      Map<String, Object> reply = new HashMap<>(Map.of("ok", true));
      try {
        reply.putAll(answer(request));
      } catch (Exception error) {
        reply.putAll(Map.of("ok", false, "why", String.valueOf(error.getMessage())));
      }
      reply.putAll(Map.of("id", request.get("id"), "at", now()));
      say(reply);
    }
    System.exit(0);
  }
}
