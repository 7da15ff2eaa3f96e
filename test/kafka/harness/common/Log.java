package harness;

import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;

/** The log of the current class. Loggers keep writing to it while a case captures the standard output of a tool. */
final class Log extends PrintStream {
    static final Log CURRENT = new Log();

    private Log() {
        super(OutputStream.nullOutputStream(), true, StandardCharsets.UTF_8);
    }

    /** Appends to that file from now on, and takes the standard output and error. */
    synchronized void switchTo(String file) throws IOException {
        OutputStream previous = out;
        out = new FileOutputStream(file, true);
        previous.close();
        System.setOut(this);
        System.setErr(this);
    }

    /** Some tools close their output. */
    @Override
    public void close() {}
}
