package harness;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;

/** Single requests to one particular node, which Kafka's clients cannot send. */
final class Wire {
    /** The password of the users that the harness defines. They exist only within a worker's network namespace. */
    static final String PASSWORD = "test-only";
    private static final int TIMEOUT_MS = 30_000;

    private Wire() {}

    /** Connects, and logs in by SASL/PLAIN unless the user is null. */
    static Socket connect(int port, String user) throws IOException {
        Socket socket = new Socket(InetAddress.getLoopbackAddress(), port);
        try {
            socket.setSoTimeout(TIMEOUT_MS);
            socket.setTcpNoDelay(true);
            if (user != null) {
                byte[] login = ("\0" + user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
                send(socket, new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1));
                send(socket, new SaslAuthenticateRequest(new SaslAuthenticateRequestData().setAuthBytes(login), (short) 1));
            }
            return socket;
        } catch (IOException e) {
            socket.close();
            throw e;
        }
    }

    static AbstractResponse send(Socket socket, AbstractRequest request) throws IOException {
        RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "harness", 1);
        ByteBuffer body = request.serializeWithHeader(header);
        socket.getOutputStream().write(ByteBuffer.allocate(4 + body.remaining()).putInt(body.remaining()).put(body).array());
        DataInputStream input = new DataInputStream(socket.getInputStream());
        byte[] response = new byte[input.readInt()];
        input.readFully(response);
        return AbstractResponse.parseResponse(ByteBuffer.wrap(response), header);
    }
}
