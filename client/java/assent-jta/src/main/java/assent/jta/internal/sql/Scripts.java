package assent.jta.internal.sql;

import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Splits a PostgreSQL script where the driver does. The server cannot be made to refuse a ROLLBACK within it. */
public final class Scripts {
    /** A semicolon, the start of a comment, or a token that may contain a semicolon or end with the letter E. */
    private static final Pattern TOKEN = Pattern.compile("(?s);|/\\*|--[^\\r\\n]*+|[eE]'(?:[^'\\\\]++|\\\\.|'')*+'|'[^']*+'"
            + "|\"[^\"]*+\"|(\\$(?:[\\p{L}_][\\p{L}\\d_]*+)?\\$).*?\\1|[\\p{L}_][\\p{L}\\d_$]*+");
    private static final Pattern COMMENT_MARK = Pattern.compile("/\\*|\\*/");

    private Scripts() {
    }

    /** The offset of the first token of each statement. */
    public static List<Integer> findStatements(String script) {
        List<Integer> starts = new ArrayList<>();
        Matcher token = TOKEN.matcher(script);
        boolean within = false;
        for (int offset = 0; token.find(offset);) {
            char first = script.charAt(token.start());
            offset = first == '/' ? skipComment(script, token.end()) : token.end();
            if (first == ';') {
                within = false;
            } else if (first != '/' && first != '-' && !within) {
                within = true;
                starts.add(token.start());
            }
        }
        return starts;
    }

    /** Comments nest. */
    private static int skipComment(String script, int offset) {
        Matcher mark = COMMENT_MARK.matcher(script).region(offset, script.length());
        for (int depth = 1; mark.find();) {
            depth += mark.group().equals("/*") ? 1 : -1;
            if (depth == 0) {
                return mark.end();
            }
        }
        return script.length();
    }
}
