// The client of tests/bench/requests: HikariCP on Connector/J, both at their defaults. It never retries.
// Arguments: an option file of the mariadb client, and the mean pause between a thread's transactions in milliseconds.
// It runs until its input ends, and then prints its failed requests and its longest one in milliseconds.

import com.zaxxer.hikari.HikariDataSource;
import java.io.FileReader;
import java.sql.SQLException;
import java.util.Properties;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

public class Requests {
    static final int THREADS = 4;
    static final AtomicLong failed = new AtomicLong();
    static final AtomicLong longest = new AtomicLong();

    static void request(HikariDataSource pool, int row) throws InterruptedException {
        long began = System.nanoTime();
        try (var connection = pool.getConnection(); var statement = connection.createStatement()) {
            connection.setAutoCommit(false);
            statement.executeQuery("SELECT c FROM sbtest1 WHERE id = " + row);
            Thread.sleep(20);
            statement.executeUpdate("UPDATE sbtest1 SET k = k + 1 WHERE id = " + row);
            connection.commit();
        } catch (SQLException error) {
            System.err.println(error.getMessage());
            failed.incrementAndGet();
        }
        longest.accumulateAndGet((System.nanoTime() - began) / 1_000_000, Math::max);
    }

    public static void main(String[] arguments) throws Exception {
        var login = new Properties();
        login.load(new FileReader(arguments[0]));
        var pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:mariadb://127.0.0.1:" + login.getProperty("port") + "/sbtest");
        pool.setUsername(login.getProperty("user"));
        pool.setPassword(login.getProperty("password"));
        pool.getConnection().close();
        var threads = Executors.newFixedThreadPool(THREADS);
        for (int thread = 1; thread <= THREADS; thread++) {
            int row = 100 * thread;
            threads.submit(() -> {
                while (!threads.isShutdown()) {
                    request(pool, row);
                    Thread.sleep((long) (2 * Math.random() * Long.parseLong(arguments[1])));
                }
                return null;
            });
        }
        System.out.println("Threads started!");
        System.in.read();
        threads.shutdown();
        threads.awaitTermination(1, TimeUnit.MINUTES);
        System.out.println(failed + " " + longest);
    }
}
