import java.sql.*;
import java.util.*;

/** Runs the commands of pgtorii as JDBC tools do. The argument is the port; there are two nodes. */
public class JdbcCommands {
    static void expect(Object found, Object wanted) {
        if (!found.equals(wanted)) throw new AssertionError("found " + found + ", wanted " + wanted);
    }

    static List<String> column(ResultSet rows, String name) throws SQLException {
        List<String> values = new ArrayList<>();
        while (rows.next()) values.add(rows.getString(name));
        return values;
    }

    static void check(Connection connection) throws SQLException {
        Statement plain = connection.createStatement();
        plain.setFetchSize(1);
        expect(column(plain.executeQuery("SHOW POOL_NODES"), "role"), List.of("primary", "standby"));
        plain.setMaxRows(3);
        expect(column(plain.executeQuery("SHOW POOL_STATUS"), "item").size(), 3);
        plain.execute("SELECT 1; PGPOOL SET client_idle_limit = 77; SHOW POOL_PROCESSES");
        expect(column(plain.executeQuery("PGPOOL SHOW client_idle_limit"), "client_idle_limit"), List.of("77s"));

        // From the fifth run on the statement has a name, and its numbers are binary.
        PreparedStatement prepared = connection.prepareStatement("SHOW POOL_QUERIES");
        expect(prepared.getMetaData().getColumnType(3), Types.BIGINT);
        plain.execute("PGPOOL RESET pool_queries");
        for (long run = 1; run <= 8; run++) {
            plain.execute("DELETE FROM notes");
            if (!connection.getAutoCommit()) connection.commit();
            ResultSet rows = prepared.executeQuery();
            while (rows.next() && !rows.getString("query").startsWith("DELETE")) continue;
            expect(rows.getLong("calls"), run);
            expect(rows.getBigDecimal("primary_pct").toString(), "100.0");
        }
    }

    public static void main(String[] arguments) throws SQLException {
        for (String option : List.of("", "&prepareThreshold=-1", "&autosave=always")) {
            for (boolean autoCommit : List.of(true, false)) {
                String url = "jdbc:postgresql://127.0.0.1:" + arguments[0] + "/postgres?user=postgres" + option;
                try (Connection connection = DriverManager.getConnection(url)) {
                    connection.setAutoCommit(autoCommit);
                    check(connection);
                }
            }
        }
    }
}
