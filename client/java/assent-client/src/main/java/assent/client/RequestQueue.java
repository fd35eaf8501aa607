package assent.client;

import assent.client.Transport.Work;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Combines concurrent requests in {@code POST /batch}. One of the waiting threads sends it, so a lone request needs no second
 * thread. spec/core-protocol.md has the rules.
 */
final class RequestQueue {
    private static final System.Logger LOG = System.getLogger("assent.client");
    private static final long DELAY_MS = 20;
    private static final int MEMBERS_MAX = 64;
    private static final int BODY_BYTES_MAX = 16 << 10;

    private final Deque<Member> queued = new ArrayDeque<>();
    /** The ends of the requests that nobody awaits. */
    private final Set<CompletableFuture<Void>> unawaited = ConcurrentHashMap.newKeySet();
    /** How many threads are sending, or have been told to. */
    private int senderCount;
    private boolean hasTimer;

    /**
     * What a batch has made of one member. If both are null, that request has not run.
     *
     * @param response the member of {@code responses}
     * @param ranIn the cluster to which the batch was sent, if it may have run
     */
    record Attempt(JsonNode response, Binding ranIn) {
        static final Attempt NONE = new Attempt(null, null);
    }

    /** {@code turn} ends when the request has had its attempt, or when its thread is to send the queue. */
    private record Member(Transport transport, Work work, Map<String, String> trace, CompletableFuture<Attempt> attempt,
            CompletableFuture<List<Member>> turn) {
        boolean isAwaited() {
            return turn != null;
        }

        Map<String, Object> describe() {
            return Json.object("path", work.path(), "body", new RawValue(new String(work.body(), StandardCharsets.UTF_8)),
                    "idempotencyKey", work.key(), "traceparent", trace.get("traceparent"), "tracestate", trace.get("tracestate"));
        }

        void complete(Attempt result) {
            attempt.complete(result);
            if (isAwaited()) {
                turn.complete(null);
            }
        }
    }

    JsonNode send(Transport transport, Work work, Map<String, String> trace) {
        if (work.body().length > BODY_BYTES_MAX || Thread.currentThread().isInterrupted()) {
            return transport.resume(work, Attempt.NONE);
        }
        Member own = new Member(transport, work, trace, new CompletableFuture<>(), new CompletableFuture<>());
        List<Member> members = awaitTurn(own);
        if (members == null) {
            return transport.resume(work, awaitAttempt(own));
        }
        try {
            if (members.equals(List.of(own))) {
                return transport.resume(work, Attempt.NONE);
            }
            sendBatch(own, members);
        } finally {
            passTurn();
        }
        return transport.resume(work, awaitAttempt(own));
    }

    /** Repeats the request until its deadline, on other threads. */
    void sendLater(Transport transport, Work work, Map<String, String> trace) {
        Member member = new Member(transport, work, trace, new CompletableFuture<>(), null);
        CompletableFuture<Void> end = new CompletableFuture<>();
        unawaited.add(end);
        end.thenRun(() -> unawaited.remove(end));
        member.attempt.thenAccept(attempt -> {
            Runnable finish = () -> {
                try {
                    transport.measure(work, () -> transport.resume(work, attempt));
                } catch (AssentException e) {
                    LOG.log(Level.DEBUG, "Cannot report the end of " + work.xid(), e);
                } finally {
                    end.complete(null);
                }
            };
            if (attempt.response != null && attempt.response.has("data")) {
                finish.run();
            } else {
                Thread.ofVirtual().name("assent-conclusion").start(finish);
            }
        });
        synchronized (this) {
            queued.add(member);
            if (!hasTimer) {
                hasTimer = true;
                Thread.ofVirtual().name("assent-conclusions").start(this::sendAfterDelay);
            }
        }
    }

    /** Waits until the requests of {@link #sendLater} have ended, but no longer than {@code limit}. */
    void drain(Duration limit) {
        await(CompletableFuture.allOf(unawaited.toArray(CompletableFuture[]::new)), limit.toNanos());
    }

    /** Returns the requests that this thread is to send, or null if another thread has taken its own. */
    private List<Member> awaitTurn(Member own) {
        synchronized (this) {
            queued.add(own);
            if (senderCount == 0) {
                senderCount++;
                return takeMembers(own);
            }
        }
        await(own.turn, TimeUnit.MILLISECONDS.toNanos(DELAY_MS));
        synchronized (this) {
            if (own.turn.isDone() || !queued.contains(own)) {
                return own.turn.getNow(null);
            }
            senderCount++;
            return takeMembers(own);
        }
    }

    private synchronized void passTurn() {
        for (Member next : queued) {
            if (next.isAwaited()) {
                next.turn.complete(takeMembers(next));
                return;
            }
        }
        senderCount--;
    }

    /** The oldest requests. They include {@code sender}, which is queued. */
    private List<Member> takeMembers(Member sender) {
        List<Member> members = new ArrayList<>();
        while (!queued.isEmpty() && members.size() < MEMBERS_MAX - 1) {
            members.add(queued.remove());
        }
        if (queued.remove(sender)) {
            members.add(sender);
        }
        return members;
    }

    private void sendAfterDelay() {
        Transport.pause(DELAY_MS);
        synchronized (this) {
            hasTimer = false;
            while (queued.stream().anyMatch(member -> !member.isAwaited())) {
                List<Member> members = takeMembers(queued.element());
                Thread.ofVirtual().name("assent-conclusions").start(() -> sendBatch(members.getFirst(), members));
            }
        }
    }

    private static void sendBatch(Member sender, List<Member> members) {
        try {
            if (members.size() > 1) {
                byte[] body = Json.write(Map.of("requests", members.stream().map(Member::describe).toList()));
                Attempt all = sender.transport.attemptBatch(body, members.size(), sender.work.deadline());
                for (int i = 0; i < members.size(); i++) {
                    members.get(i).complete(all.response == null ? all : new Attempt(all.response.get(i), all.ranIn));
                }
            }
        } finally {
            members.forEach(member -> member.complete(Attempt.NONE));
        }
    }

    private static Attempt awaitAttempt(Member member) {
        await(member.attempt, member.work.deadline() - System.nanoTime());
        if (!member.attempt.isDone()) {
            throw new OutcomeUnknownException(Thread.currentThread().isInterrupted() ? "the thread was interrupted"
                    : "the cluster has not responded in time", member.work.xid(), member.work.key(), null, true);
        }
        return member.attempt.join();
    }

    private static void await(CompletableFuture<?> event, long nanos) {
        try {
            event.get(nanos, TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (ExecutionException | TimeoutException e) { // the caller looks at the event
            return;
        }
    }
}
