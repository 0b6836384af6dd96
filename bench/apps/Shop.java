// A small web shop that knows nothing of proxies or standbys. Arguments: JDBC URL, user, password, HTTP port.
//
// As in most Spring programs, the pool has autocommit off, and each service method is a transaction. Some methods that
// only read say so, and others have the plain annotation.

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionInterceptor;

public class Shop {
    public interface Service {
        @Transactional(readOnly = true) Object category(int id);
        @Transactional(readOnly = true) Object search(String word);
        @Transactional Object product(int id);
        @Transactional Object orders(int customer);
        @Transactional Object buy(int product, int customer, String review);
        @Transactional(readOnly = true) int counter();
        @Transactional int setCounter(int value);
        @Transactional int increment();
    }

    record JdbcService(JdbcTemplate jdbc) implements Service {
        public Object category(int id) {
            return List.of(
                jdbc.queryForMap("select id, name from category where id = ?", id),
                jdbc.queryForList(
                    "select id, name, price from product where category_id = ? order by price, id limit ?", id, 20),
                jdbc.queryForObject("select count(*) from product where category_id = ?", Long.class, id));
        }

        public Object search(String word) {
            return jdbc.queryForList(
                "select id, name, price from product where name like ? order by name limit ?", word + "%", 20);
        }

        public Object product(int id) {
            return List.of(
                jdbc.queryForMap("select p.id, p.name, p.price, p.stock, c.name as category from product p"
                    + " join category c on c.id = p.category_id where p.id = ?", id),
                jdbc.queryForList("select r.body, c.name from review r join customer c on c.id = r.customer_id"
                    + " where r.product_id = ? order by r.id desc limit ?", id, 10));
        }

        public Object orders(int customer) {
            return List.of(
                jdbc.queryForMap("select id, name from customer where id = ?", customer),
                jdbc.queryForList("select o.id, o.price, p.name from purchase o join product p on p.id = o.product_id"
                    + " where o.customer_id = ? order by o.id desc limit ?", customer, 20));
        }

        public Object buy(int product, int customer, String review) {
            Map<String, Object> row = jdbc.queryForMap("select price, stock, version from product where id = ?", product);
            int version = (Integer) row.get("version");
            if (jdbc.update("update product set stock = ?, version = ? where id = ? and version = ?",
                    (Integer) row.get("stock") - 1, version + 1, product, version) != 1)
                throw new OptimisticLockingFailureException("product " + product + " has changed");
            jdbc.update("insert into review (product_id, customer_id, body) values (?, ?, ?)", product, customer, review);
            return jdbc.queryForObject("insert into purchase (product_id, customer_id, price) values (?, ?, ?) returning id",
                Integer.class, product, customer, row.get("price"));
        }

        public int counter() {
            return jdbc.queryForObject("select value from counter where id = ?", Integer.class, 1);
        }

        public int setCounter(int value) {
            return jdbc.update("update counter set value = ? where id = ?", value, 1);
        }

        public int increment() {
            return setCounter(counter() + 1);
        }
    }

    static Object dispatch(Service service, String[] path) {
        return switch (path[1]) {
            case "category" -> service.category(Integer.parseInt(path[2]));
            case "search" -> service.search(path[2]);
            case "product" -> service.product(Integer.parseInt(path[2]));
            case "orders" -> service.orders(Integer.parseInt(path[2]));
            case "buy" -> service.buy(Integer.parseInt(path[2]), Integer.parseInt(path[3]), path[4]);
            case "increment-in-one" -> service.increment();
            case "increment-in-two" -> service.setCounter(service.counter() + 1);
            default -> throw new IllegalArgumentException(path[1]);
        };
    }

    static void serve(Service service, HttpExchange exchange) throws IOException {
        int status = 200;
        Object answer;
        try {
            answer = dispatch(service, exchange.getRequestURI().getPath().split("/"));
        } catch (RuntimeException error) {
            status = 500;
            answer = error;
        }
        byte[] body = answer.toString().getBytes();
        exchange.sendResponseHeaders(status, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    public static void main(String[] arguments) throws IOException {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(arguments[0]);
        pool.setUsername(arguments[1]);
        pool.setPassword(arguments[2]);
        pool.setAutoCommit(false);

        ProxyFactory factory = new ProxyFactory(new JdbcService(new JdbcTemplate(pool)));
        factory.addAdvice(
            new TransactionInterceptor(new DataSourceTransactionManager(pool), new AnnotationTransactionAttributeSource()));
        Service service = (Service) factory.getProxy();

        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[3])), 0);
        server.createContext("/", exchange -> serve(service, exchange));
        server.setExecutor(Executors.newFixedThreadPool(8));
        server.start();
    }
}
