package shop;

import assent.client.Guard;
import assent.spring.steps.SagaStep;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

/** The stock of each source. */
@Component
class Suppliers {
    private final JdbcTemplate sql;

    Suppliers(JdbcTemplate sql) {
        this.sql = sql;
    }

    @SagaStep(name = "reserve", compensate = "release")
    String reserve(String source, String item) {
        if (sql.update("update stock set count = count - 1 where source = ? and item = ? and count > 0", source, item) == 0) {
            throw new Guard.Refusal("the " + source + " has no " + item);
        }
        return source;
    }

    void release(String source, String item) {
        sql.update("update stock set count = count + 1 where source = ? and item = ?", source, item);
    }
}
