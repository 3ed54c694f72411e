// Clocks, timers, polling, futexes and semaphores. No check has an upper bound that a busy computer could exceed.

#define LASTS(millis, ...) do { long begun = now(CLOCK_MONOTONIC); __VA_ARGS__; CHECK(now(CLOCK_MONOTONIC) - begun >= millis * 1000000L); } while (0)

static void clocks(void) {
    struct timespec fine;
    struct timeval coarse;
    long seconds = MAKE(time, NULL);
    CALL(gettimeofday, &coarse, NULL);
    CALL(clock_gettime, CLOCK_REALTIME, &fine);
    CHECK(seconds > 1700000000 && seconds <= coarse.tv_sec && coarse.tv_sec <= fine.tv_sec && nanos(fine) <= now(CLOCK_REALTIME));
    CALL(clock_gettime, 99, &fine);
    CALL(clock_gettime, CLOCK_MONOTONIC, NULL);
    LASTS(3, CALL(nanosleep, MS(3), NULL));
    CALL(nanosleep, &(struct timespec){0, 1000000000}, NULL);
    CALL(nanosleep, NULL, NULL);
    CALL(clock_nanosleep, 99, 0, MS(1), NULL);
    for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_MONOTONIC; clock++) {
        fine = in_millis(clock, 3);
        CALL(clock_nanosleep, clock, TIMER_ABSTIME, &fine, NULL);
        CHECK(now(clock) >= nanos(fine));
        CALL(clock_nanosleep, clock, TIMER_ABSTIME, MS(1), NULL);
    }
}

static void timers(void) {
    struct itimerval interval;
    struct itimerspec left;
    siginfo_t info;
    int timer;
    long count;
    block(SIGALRM);
    CALL(alarm, 9000);
    CALL(getitimer, ITIMER_REAL, &interval);
    SHOW(interval.it_value.tv_sec / 1000);
    CALL(getitimer, 9, &interval);
    CALL(setitimer, ITIMER_REAL, &(struct itimerval){{0}, {0, 1000000}}, NULL);
    LASTS(2, CALL(setitimer, ITIMER_REAL, &(struct itimerval){{0}, {0, 2000}}, NULL); CALL(rt_sigtimedwait, BIT(SIGALRM), NULL, NULL, 8));
    CALL(alarm, 0);
    CALL(timer_create, 99, NULL, &timer);
    CALL(timer_create, CLOCK_REALTIME, &(struct sigevent){{42}, SIGALRM, SIGEV_SIGNAL}, &timer);
    CALL(timer_settime, timer, TIMER_ABSTIME, &(struct itimerspec){{9000}, in_millis(CLOCK_REALTIME, 2)}, NULL);
    CALL(rt_sigtimedwait, BIT(SIGALRM), &info, NULL, 8);
    CHECK(info.si_code == SI_TIMER && info.si_int == 42);
    CALL(timer_gettime, timer, &left);
    CHECK(left.it_interval.tv_sec == 9000 && left.it_value.tv_sec / 1000 == 8);
    CALL(timer_getoverrun, timer);
    CALL(timer_delete, timer);
    CALL(timer_delete, timer);
    CALL(timer_getoverrun, timer);
    MAKE(timerfd_create, CLOCK_PROCESS_CPUTIME_ID, 0);
    timer = MAKE(timerfd_create, CLOCK_MONOTONIC, 0);
    LASTS(2, CALL(timerfd_settime, timer, 0, &(struct itimerspec){*MS(1), *MS(2)}, NULL); CALL(read, timer, &count, 8));
    usleep(5000);
    CALL(read, timer, &count, 4);
    CALL(read, timer, &count, 8);
    CHECK(count >= 4);
    CALL(timerfd_gettime, timer, &left);
    SHOW(nanos(left.it_interval));
    CALL(timerfd_settime, timer, 0, &(struct itimerspec){0}, NULL);
    SHOW(events(timer, POLLIN, 2));
    CALL(timerfd_gettime, 1, &left);
}

static void polling(void) {
    int ends[2], poller = epoll_create1(0);
    struct epoll_event event = {EPOLLIN};
    pipe(ends), epoll_ctl(poller, EPOLL_CTL_ADD, ends[0], &event);
    struct pollfd entry = {ends[0], POLLIN};
    struct timeval left = {0, 2000};
#define SET (long[16]){1L << ends[0]}
    LASTS(2, CALL(poll, &entry, 1, 2));
    LASTS(2, CALL(ppoll, &entry, 1, MS(2), NULL, 8));
    LASTS(2, CALL(select, 64, SET, NULL, NULL, &left));
    SHOW(left.tv_usec);
    LASTS(2, CALL(pselect6, 64, SET, NULL, NULL, MS(2), NULL));
    LASTS(2, CALL(epoll_wait, poller, &event, 1, 2));
#define WAKES(...) LATER(write(ends[1], "x", 1)); __VA_ARGS__; read(ends[0], bytes, 1)
    WAKES(CALL(poll, &entry, 1, -1));
    WAKES(CALL(ppoll, &entry, 1, NULL, NULL, 8));
    WAKES(CALL(select, 64, SET, NULL, NULL, NULL));
    WAKES(CALL(pselect6, 64, SET, NULL, NULL, NULL, NULL));
    WAKES(CALL(epoll_pwait, poller, &event, 1, -1, NULL, 8L));
    CALL(epoll_wait, poller, &event, 0, -1);
    CALL(select, 64, (long[16]){1L << 60}, NULL, NULL, NULL);
    SHOW(events(999, POLLIN, -1));
    handle(SIGUSR1, SA_RESTART), block(SIGUSR1);
    long none = 0;
    raise(SIGUSR1), CALL(ppoll, &entry, 1, NULL, &none, 8);
    raise(SIGUSR1), CALL(pselect6, 64, SET, NULL, NULL, NULL, (long[]){(long)&none, 8});
    raise(SIGUSR1), CALL(epoll_pwait, poller, &event, 1, -1, &none, 8L);
    SHOW(signals_handled);
    close(ends[1]);
    SHOW(events(ends[0], POLLIN, -1));
}

static void interruptions(void) {
    int ends[2];
    struct timespec left;
    pipe(ends);
    keep_interrupting(SA_RESTART);
    CALL(pause);
    CALL(poll, NULL, 0, -1);
    CALL(nanosleep, MS(8500000), &left);
    SHOW(left.tv_sec / 1000);
    LATER(write(ends[1], "x", 1));
    CALL(read, ends[0], bytes, 9);
    keep_interrupting(0);
    CALL(read, ends[0], bytes, 9);
    CALL(futex, &(int){0}, FUTEX_WAIT, 0, NULL);
    fcntl(ends[1], F_SETPIPE_SZ, 4096);
    CALL(write, ends[1], bytes, 9000);
}

static void futexes(void) {
    int *word = shared_page();
    CALL(futex, word, FUTEX_WAIT, 1, NULL);
    CALL(futex, (char *)word + 1, FUTEX_WAIT, 0, NULL);
    CALL(futex, word, FUTEX_WAIT_BITSET, 0, NULL, NULL, 0);
    LASTS(2, CALL(futex, word, FUTEX_WAIT, 0, MS(2)));
    struct timespec deadline = in_millis(CLOCK_REALTIME, 2);
    CALL(futex, word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, &deadline, NULL, -1);
    CHECK(now(CLOCK_REALTIME) >= nanos(deadline));
    CALL(futex, word, FUTEX_WAKE, 1);
    CALL(futex, word, FUTEX_CMP_REQUEUE, 1, 1L, word + 1, 5);
    LATER(while (syscall(SYS_futex, word, FUTEX_WAKE, 1) == 0) usleep(1000));
    CALL(futex, word, FUTEX_WAIT, 0, NULL);
    CALL(futex, word, FUTEX_UNLOCK_PI);
    CALL(futex, word, FUTEX_TRYLOCK_PI);
    CALL(futex, word, FUTEX_LOCK_PI, 0, NULL);
    CALL(futex, word, FUTEX_UNLOCK_PI);
    SHOW(*word);
}

static pthread_t first_thread;

static void *outlive_first_thread(void *mutex) {
    SHOW(pthread_mutex_lock(mutex));
    SHOW(pthread_join(first_thread, NULL));
    _exit(0);
}

static void mutexes(void) {
    pthread_mutex_t *mutex;
    pthread_mutexattr_t kind;
    int ends[2];
    pipe(ends), pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, 1), pthread_mutexattr_setrobust(&kind, 1);
    for (int protocol = PTHREAD_PRIO_NONE; protocol <= PTHREAD_PRIO_INHERIT; protocol++) {
        pthread_mutexattr_setprotocol(&kind, protocol);
        for (int how = 0; how < 4; how++) {
            SHOW(pthread_mutex_init(mutex = shared_page(), &kind));
            LATER(pthread_mutex_lock(mutex), write(ends[1], "x", 1), usleep(5000);
                  if (how == 1) pthread_mutex_unlock(mutex);
                  if (how == 2) raise(SIGKILL);
                  if (how == 3) execlp("true", "true", NULL));
            read(ends[0], bytes, 1);
            SHOW(pthread_mutex_lock(mutex));
            pthread_mutex_consistent(mutex);
        }
        struct timespec deadline = in_millis(CLOCK_REALTIME, 9);
        status_of(LATER(keep_interrupting(0); SHOW(pthread_mutex_timedlock(mutex, &deadline))));
    }
    first_thread = pthread_self();
    pthread_create(&(pthread_t){0}, NULL, outlive_first_thread, mutex);
    syscall(SYS_exit, 0);
}

static void semaphores(void) {
#define STEPS(...) (struct sembuf[]){__VA_ARGS__}, sizeof((struct sembuf[]){__VA_ARGS__}) / sizeof(struct sembuf)
#define AWAIT(number, what) while (semctl(set, number, what) == 0) usleep(1000)
    struct semid_ds about;
    long begun = time(NULL);
    MAKE(semget, IPC_PRIVATE, -1, 0600);
    int set = MAKE(semget, IPC_PRIVATE, 2, 0600);
    CALL(semctl, set, 0, SETALL, (short[]){1, 0});
    CALL(semop, set, STEPS({0, -1}, {1, -1, IPC_NOWAIT}));
    CALL(semop, set, STEPS({2, 1}));
    LASTS(2, CALL(semtimedop, set, STEPS({0, -1, IPC_NOWAIT}, {1, -1}), MS(2)));
    CALL(semctl, set, 0, GETVAL);
    // A waiter sees a zero however briefly it lasts, and is served before the thread that posts.
    pid_t child = LATER(_exit(semop(set, STEPS({0, 0})) || semop(set, STEPS({1, -1}))));
    AWAIT(0, GETZCNT);
    CALL(semctl, set, 0, GETNCNT);
    semop(set, STEPS({0, -1})), semop(set, STEPS({0, 1}));
    AWAIT(1, GETNCNT);
    CALL(semop, set, STEPS({1, 1}));
    CALL(semop, set, STEPS({1, -1, IPC_NOWAIT}));
    SHOW(status_of(child));
    CHECK(semctl(set, 1, GETPID) == child);
    LATER(semop(set, STEPS({0, -1, SEM_UNDO}, {1, 1})); AWAIT(0, GETNCNT));
    CALL(semop, set, STEPS({1, -1}));
    CALL(semop, set, STEPS({0, -1}));
    CALL(semctl, set, 0, IPC_STAT, &about);
    CHECK(begun <= about.sem_ctime && about.sem_ctime <= about.sem_otime && about.sem_otime <= time(NULL));
    status_of(LATER(keep_interrupting(SA_RESTART); CALL(semop, set, STEPS({0, -1}))));
    LATER(AWAIT(0, GETNCNT); semctl(set, 0, IPC_RMID));
    CALL(semop, set, STEPS({0, -1}));
}
