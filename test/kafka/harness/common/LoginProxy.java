package harness;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;

/** Replaces a principal builder that names users by their listener: it logs in as that user, and then passes bytes on. */
final class LoginProxy implements Closeable {
    private interface Task {
        void run() throws IOException;
    }

    private final ServerSocket listener;

    LoginProxy(int port, int brokerPort, String user) throws IOException {
        listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        spawn(() -> {
            while (true) {
                Socket client = listener.accept();
                spawn(() -> serve(client, brokerPort, user));
            }
        });
    }

    private static void serve(Socket client, int brokerPort, String user) throws IOException {
        try (client; Socket broker = Wire.connect(brokerPort, user)) {
            client.setTcpNoDelay(true);
            broker.setSoTimeout(0);
            spawn(() -> {
                try (client; broker) {
                    client.getInputStream().transferTo(broker.getOutputStream());
                }
            });
            broker.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private static void spawn(Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (IOException closed) {
                // Each task ends when one of its sockets is closed.
            }
        }, "login-proxy");
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }
}
