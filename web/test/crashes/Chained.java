/** Fails deep in the stack, and wraps the error twice. */
public class Chained {
    static void connect(int depth) throws java.sql.SQLException {
        if (depth == 0) throw new java.sql.SQLException("the ledger is locked");
        connect(depth - 1);
    }

    static void pool(int depth) {
        if (depth > 0) pool(depth - 1);
        try {
            connect(30);
        } catch (java.sql.SQLException e) {
            throw new RuntimeException("cannot fill the pool", e);
        }
    }

    public static void main(String[] args) {
        System.out.println("starting the shop");
        try {
            pool(30);
        } catch (RuntimeException e) {
            throw new IllegalStateException("cannot start the shop", e);
        }
    }
}
