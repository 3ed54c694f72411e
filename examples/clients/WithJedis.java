import redis.clients.jedis.RedisClient;

/** Appends numbers to a list with the defaults of Jedis. */
public class WithJedis {
    public static void main(String[] arguments) throws InterruptedException {
        var client = RedisClient.create(System.getenv("REDIS_URL"));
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
