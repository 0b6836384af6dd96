import java.io.FileWriter;
import java.io.IOException;
import java.io.PrintWriter;
import java.util.HashMap;
import java.util.Map;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs the JUnit tests that its arguments name, as class or class#method, and writes the results file of compared_suite.py. */
public class RunTests implements TestExecutionListener {
    private static final String PACKAGE = "org.postgresql.";

    private final PrintWriter results;
    private final Map<String, Integer> invocations = new HashMap<>();
    private long started;

    RunTests() throws IOException {
        results = new PrintWriter(new FileWriter(System.getenv("SUITE_RESULTS")), true);
    }

    public static void main(String[] names) throws IOException {
        var request = LauncherDiscoveryRequestBuilder.request()
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true");
        for (String name : names) {
            request.selectors(name.contains("#") ? DiscoverySelectors.selectMethod(PACKAGE + name)
                                                 : DiscoverySelectors.selectClass(PACKAGE + name));
        }
        LauncherFactory.create().execute(request.build(), new RunTests());
        System.exit(0);  // some tests leave threads running
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        started = System.nanoTime();
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        // Display names may contain addresses of objects, so the invocations of a method are numbered instead.
        String name = test.getSource().orElse(null) instanceof MethodSource method
            ? method.getClassName().replace(PACKAGE, "") + "#" + method.getMethodName() : test.getUniqueId();
        name += "[" + invocations.merge(name, 1, Integer::sum) + "]";
        double seconds = (System.nanoTime() - started) / 1e9;
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            Throwable failure = result.getThrowable().orElseThrow();
            System.err.println(name);
            failure.printStackTrace();
            String reason = (test.getDisplayName() + ": " + failure).replaceAll("\\s+", " ");
            results.printf("failed\t%s\t%.3f\t%s%n", name, seconds, reason);
        } else if (result.getStatus() == TestExecutionResult.Status.SUCCESSFUL && test.isTest()) {
            results.printf("passed\t%s\t%.3f\t%n", name, seconds);
        }
    }
}
