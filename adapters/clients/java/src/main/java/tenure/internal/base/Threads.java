package tenure.internal.base;

import static tenure.internal.base.Time.SECOND;

import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The threads of one client. They are daemons, start when they are needed, and end when they are idle. */
public final class Threads {
    private static final long IDLE_SECONDS = 15;

    private final Set<Thread> started = Collections.newSetFromMap(new WeakHashMap<>());
    private final List<ThreadPoolExecutor> pools = new CopyOnWriteArrayList<>();
    private final ScheduledThreadPoolExecutor timer = add("timer", new ScheduledThreadPoolExecutor(1));
    private final ExecutorService workers =
        add("worker", new ThreadPoolExecutor(0, Integer.MAX_VALUE, 0, TimeUnit.SECONDS, new SynchronousQueue<>()));

    public Threads() {
        timer.setRemoveOnCancelPolicy(true);
        timer.setExecuteExistingDelayedTasksAfterShutdownPolicy(false);
    }

    /** Starts a task that may block. It never waits for another task. */
    public Future<?> start(Runnable task) {
        return workers.submit(task);
    }

    /** Runs a task that does not block after a delay. */
    public Future<?> schedule(Runnable task, long delay) {
        return timer.schedule(task, delay, TimeUnit.NANOSECONDS);
    }

    /** Returns a further pool. It drops tasks beyond the length of its queue. */
    public ExecutorService fixedPool(String name, int size, int queueLength) {
        return add(name,
            new ThreadPoolExecutor(size, size, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>(queueLength)));
    }

    /** Makes {@link #close} wait for a thread. */
    public synchronized Thread register(Thread thread) {
        started.add(thread);
        return thread;
    }

    /** Drops further tasks, and waits briefly: a name lookup or a callback of the program cannot be ended. */
    public void close() {
        pools.forEach(ThreadPoolExecutor::shutdown);
        long until = Time.now() + SECOND;
        boolean isInterrupted = Thread.interrupted();
        for (Thread thread : otherThreads()) {
            try {
                TimeUnit.NANOSECONDS.timedJoin(thread, until - Time.now());
            } catch (InterruptedException interrupt) {
                isInterrupted = true;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private synchronized List<Thread> otherThreads() {
        return started.stream().filter(thread -> thread != Thread.currentThread()).toList();
    }

    private <T extends ThreadPoolExecutor> T add(String name, T pool) {
        pool.setKeepAliveTime(IDLE_SECONDS, TimeUnit.SECONDS);
        pool.allowCoreThreadTimeOut(true);
        pool.setRejectedExecutionHandler(new ThreadPoolExecutor.DiscardPolicy());
        pool.setThreadFactory(task -> {
            Thread thread = new Thread(null, task, "tenure-" + name, 0, false);
            thread.setDaemon(true);
            return register(thread);
        });
        pools.add(pool);
        return pool;
    }
}
