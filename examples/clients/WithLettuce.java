import io.lettuce.core.RedisClient;

/** Appends numbers to a list with the defaults of Lettuce. */
public class WithLettuce {
    public static void main(String[] arguments) throws InterruptedException {
        var client = RedisClient.create(System.getenv("REDIS_URL")).connect().sync();
        for (int number = 0; ; number++) {
            try {
                client.rpush("log", Integer.toString(number));
            } catch (RuntimeException error) {
                System.out.println(number + " " + error);
            }
            Thread.sleep(20);
        }
    }
}
