package assent.test;

import java.lang.reflect.Array;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import javax.sql.XADataSource;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** A database without data that follows one branch, and fails one kind of XA call as the XA standard describes. */
final class ScriptedResource implements InvocationHandler {
    private volatile String failingCall;
    private volatile int code;
    private volatile String state;
    private volatile Xid current;

    XADataSource dataSource() {
        return (XADataSource) fake(XADataSource.class);
    }

    synchronized void script(String call, int errorCode) {
        failingCall = call;
        code = errorCode;
        state = "undone";
        current = null;
    }

    void changeError(int errorCode) {
        code = errorCode;
    }

    /** Work that is neither prepared nor committed counts as undone. */
    String state() {
        return state;
    }

    @Override
    public synchronized Object invoke(Object self, Method method, Object[] args) throws XAException {
        String name = method.getName();
        Class<?> type = method.getReturnType();
        if (self instanceof XAResource && name.equals("start")) {
            current = (Xid) args[0];
        } else if (args != null && args[0] instanceof Xid xid && !xid.equals(current)) {
            return null; // Atomikos retries earlier branches in the background
        }
        if (self instanceof XAResource && name.equals(failingCall)) {
            if (code != XAException.XAER_RMFAIL && code != XAException.XA_RETRY) {
                state = code == XAException.XA_HEURCOM ? "committed"
                        : code == XAException.XA_HEURMIX || code == XAException.XA_HEURHAZ ? "mixed" : "undone";
            }
            if (code == XAResource.XA_RDONLY) {
                return code;
            }
            throw new XAException(code);
        }
        if (self instanceof XAResource && name.matches("prepare|commit") && "end".equals(failingCall)) {
            throw new XAException(XAException.XAER_PROTO); // the branch has not been ended
        }
        if (self instanceof XAResource && name.matches("prepare|commit|rollback")) {
            state = name.equals("prepare") ? "prepared" : name.equals("commit") ? "committed" : "undone";
        }
        return switch (name) {
            case "equals" -> self == args[0];
            case "hashCode" -> System.identityHashCode(self);
            case "toString", "getDatabaseProductName" -> "scripted";
            case "isValid" -> true;
            case "isSameRM" -> Proxy.isProxyClass(args[0].getClass()) && Proxy.getInvocationHandler(args[0]) == this;
            case "recover" -> "prepared".equals(state) ? new Xid[] {current} : new Xid[0];
            default -> type.isInterface() ? fake(type)
                    : type.isPrimitive() && type != void.class ? Array.get(Array.newInstance(type, 1), 0) : null;
        };
    }

    private Object fake(Class<?> type) {
        return Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {type}, this);
    }
}
