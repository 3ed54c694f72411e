// Four threads count for a minute over plain sockets, and make garbage for the collector.
import java.io.*;
import java.net.*;
import java.util.*;

public class Counter {
    static final long END = System.currentTimeMillis() + 60_000;
    static final List<String> ORDER = Collections.synchronizedList(new ArrayList<>());

    static void count() {
        while (System.currentTimeMillis() < END) {
            try (Socket socket = new Socket()) {
                socket.connect(new InetSocketAddress(System.getenv("REDIS_HOST"), 6379), 1000);
                socket.setSoTimeout(1000);
                BufferedReader replies = new BufferedReader(new InputStreamReader(socket.getInputStream()));
                while (System.currentTimeMillis() < END) {
                    socket.getOutputStream().write("INCR count\r\n".getBytes());
                    ORDER.add(Thread.currentThread().getName() + replies.readLine() + new byte[200_000].hashCode());
                    Thread.sleep((long) (Math.random() * 400));
                }
            } catch (IOException | InterruptedException error) {
                ORDER.add(error.toString());
            }
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        List<Thread> threads = new ArrayList<>();
        for (int number = 0; number < 4; number++) threads.add(new Thread(Counter::count));
        threads.forEach(Thread::start);
        for (Thread thread : threads) thread.join();
        System.out.println(ORDER.size() + " " + ORDER.hashCode() + " " + UUID.randomUUID());
    }
}
