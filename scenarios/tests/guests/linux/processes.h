// Signals, children, and what a process learns about its machine.

static void signals(void) {
    siginfo_t sent = {.si_code = SI_QUEUE}, taken;
    sent.si_int = 7;
    handle(SIGUSR1, 0);
    CALL(kill, getpid(), SIGUSR1);
    CALL(kill, getpid(), 0);
    CALL(kill, getpid(), 99);
    CALL(tkill, gettid(), SIGUSR1);
    CALL(tgkill, getpid(), gettid(), SIGUSR1);
    CALL(pidfd_send_signal, syscall(SYS_pidfd_open, getpid(), 0), SIGUSR1, NULL, 0);
    CALL(rt_tgsigqueueinfo, getpid(), gettid(), SIGUSR1, &sent);
    SHOW(signals_handled);
    block(SIGUSR1);
    CALL(rt_sigtimedwait, BIT(SIGUSR1), NULL, MS(1), 8);
    CALL(rt_sigqueueinfo, getpid(), SIGUSR1, &sent);
    CALL(rt_sigtimedwait, BIT(SIGUSR1), &taken, NULL, 8);
    SHOW(taken.si_int);
    LATER(kill(getppid(), SIGUSR1));
    CALL(rt_sigsuspend, &(long){0}, 8);
    SHOW(signals_handled);
}

static void signal_files(void) {
    struct signalfd_siginfo taken[3];
    struct epoll_event event = {EPOLLIN};
    block(SIGUSR1), block(SIGRTMIN);
    MAKE(signalfd4, -1, BIT(SIGUSR1), 8, 1);
    int first = MAKE(signalfd4, -1, BIT(SIGUSR1), 8, SFD_NONBLOCK), file = dup(first), poller = epoll_create1(0);
    close(first);
    epoll_ctl(poller, EPOLL_CTL_ADD, file, &event);
    CALL(read, file, taken, sizeof taken);
    pid_t child = LATER(kill(getppid(), SIGUSR1));
    CALL(epoll_wait, poller, &event, 1, -1);
    // Each process sees its own signals in a shared descriptor.
    int seen_by_child = status_of(LATER(_exit(events(file, POLLIN, 0))));
    SHOW(seen_by_child);
    SHOW(events(file, POLLIN, 0));
    CALL(read, file, taken, 1);
    CALL(read, file, taken, sizeof taken);
    CHECK(taken->ssi_signo == SIGUSR1 && taken->ssi_pid == child);
    CALL(epoll_wait, poller, &event, 1, 0);
    raise(SIGRTMIN), raise(SIGRTMIN);
    SHOW(events(file, POLLIN, 0));
    MAKE(signalfd, file, BIT(SIGRTMIN), 8);
    CALL(read, file, taken, sizeof taken);
    CALL(write, file, taken, sizeof taken);
    MAKE(signalfd, poller, BIT(SIGUSR1), 8);
    LATER(kill(getppid(), SIGUSR1));
    CALL(read, MAKE(signalfd, -1, BIT(SIGUSR1), 8), taken, sizeof taken);
}

static void children(void) {
    int status;
    siginfo_t info;
    CALL(wait4, -1, NULL, 0, NULL);
    // These two return their result to the parent.
#define ENDS(name, code) called(__func__, __LINE__, #name, 1, status_of(LATER(syscall(SYS_##name, code))))
    ENDS(exit, 3);
    ENDS(exit_group, 4);
    pid_t child = LATER(pause());
    CALL(wait4, child, &status, WNOHANG, NULL);
    CALL(kill, child, SIGTERM);
    CALL(waitid, P_PID, child, &info, WEXITED | WNOWAIT, NULL);
    CHECK(info.si_pid == child && info.si_code == CLD_KILLED);
    MAKE(wait4, child, &status, 0, NULL);
    SHOW(status);
}

static void trapped_instructions(void) {
    unsigned long action[4], mask;
    handle(SIGSEGV, 0);
    block(SIGSEGV);
    unsigned long counter = __builtin_ia32_rdtsc();
    CHECK(__builtin_ia32_rdtsc() != counter);
    CALL(rt_sigaction, SIGSEGV, NULL, action, 8);
    CHECK(action[0] == (unsigned long)count_signal);
    syscall(SYS_rt_sigprocmask, SIG_UNBLOCK, BIT(SIGSEGV), &mask, 8);
    CHECK(mask & *BIT(SIGSEGV));
    __builtin_ia32_rdtsc();
    raise(SIGSEGV);
    SHOW(signals_handled);
}

static int has_text(const char *path, const char *text) {
    long len = read(open(path, O_RDONLY), bytes, sizeof bytes);
    return len > 0 && memmem(bytes, len, text, strlen(text));
}

static void the_system(void) {
    cpu_set_t cores = {0};
    unsigned core;
    struct sysinfo info;
    CALL(getrandom, bytes, 16, 0);
    CALL(getrandom, bytes + 16, 16, 1);
    CHECK(memcmp(bytes, bytes + 16, 16) != 0);
    CALL(getrandom, bytes, 16, 64);
    CALL(sysinfo, &info);
    CHECK(info.uptime > 0 && info.freeram <= info.totalram && info.mem_unit == 1);
    MAKE(sched_getaffinity, 0, sizeof cores, &cores);
    CALL(sched_getaffinity, 0, 1, &cores);
    CALL(getcpu, &core, NULL, NULL);
    CHECK(CPU_ISSET(core, &cores));
    CALL(sched_setaffinity, 0, sizeof cores, &cores);
    CALL(sched_setscheduler, 0, SCHED_OTHER, &(int){0});
    CALL(sched_setparam, 0, &(int){0});
    CALL(sched_setattr, 0, (int[12]){48, SCHED_OTHER, 0, 0, getpriority(PRIO_PROCESS, 0)}, 0);
    CALL(sched_yield);
    CHECK(has_text("/proc/self/status", "\nnonvoluntary_ctxt_switches:\t"));
    CHECK(has_text("/proc/self/io", "\nread_bytes: "));
    CHECK(has_text("/proc/self/smaps_rollup", "\nPss:"));
}

static void *read_process_clock(void *none) { return (void *)now(CLOCK_PROCESS_CPUTIME_ID); }

static void cpu_clocks(void) {
    pthread_t thread;
    struct rusage usage;
    clockid_t own;
    void *in_thread;
    while (now(CLOCK_THREAD_CPUTIME_ID) < 100000) {}
    pthread_create(&thread, NULL, read_process_clock, NULL);
    pthread_join(thread, &in_thread);
    CHECK(100000 <= (long)in_thread && (long)in_thread <= now(CLOCK_PROCESS_CPUTIME_ID));
    pthread_getcpuclockid(pthread_self(), &own);
    CHECK(now(own) >= 100000);
    CALL(getrusage, RUSAGE_SELF, &usage);
    CHECK(timerisset(&usage.ru_utime) || timerisset(&usage.ru_stime));
    CALL(getrusage, RUSAGE_CHILDREN, &usage);
    SHOW(usage.ru_utime.tv_usec);
    CALL(getrusage, 9, &usage);
    long ticks = MAKE(times, &(struct tms){0});
    usleep(30000);
    CHECK(times(NULL) > ticks);
}
