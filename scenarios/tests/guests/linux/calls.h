// A program that makes system calls and prints their results. It must print the same natively and in the simulator.
// It uses only its current folder, its own processes, and loopback ports that it has bound.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/times.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

// Makes a call, and prints its result or its error. Only these lines count as a test of that call.
#define CALL(name, ...) called(__func__, __LINE__, #name, 1, syscall(SYS_##name, ##__VA_ARGS__))
// The same for a result that may differ, such as an ID.
#define MAKE(name, ...) called(__func__, __LINE__, #name, 0, syscall(SYS_##name, ##__VA_ARGS__))
#define SHOW(value) printf("%s:%d %s is %ld\n", __func__, __LINE__, #value, (long)(value))
#define CHECK(claim) printf("%s:%d %s %s\n", __func__, __LINE__, #claim, (claim) ? "holds" : "IS FALSE")
#define MS(count) (&(struct timespec){(count) / 1000, (count) % 1000 * 1000000L})
#define BIT(signal) (&(unsigned long){1UL << ((signal) - 1)})
// Runs statements in a child. In the simulator the delay lets the parent block first; no result depends on that.
#define LATER(...) ({ pid_t pid_ = fork(); if (!pid_) { usleep(5000); __VA_ARGS__; _exit(0); } pid_; })

static char bytes[1 << 17];
static volatile int signals_handled;

static long called(const char *test, int line, const char *name, int is_exact, long result) {
    printf("call %s %s:%d %s %ld\n", name, test, line, result < 0 ? strerror(errno) : "ok", is_exact ? result : 0);
    return result;
}

static int status_of(pid_t child) {
    int status = -1;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {}
    return status;
}

static long nanos(struct timespec time) { return time.tv_sec * 1000000000L + time.tv_nsec; }

static long now(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return nanos(time);
}

static struct timespec in_millis(clockid_t clock, long millis) {
    long time = now(clock) + millis * 1000000;
    return (struct timespec){time / 1000000000, time % 1000000000};
}

static int events(int file, short wanted, int timeout) {
    struct pollfd entry = {file, wanted};
    poll(&entry, 1, timeout);
    return entry.revents;
}

static void count_signal(int signal) { signals_handled++; }
static void handle(int signal, int flags) { sigaction(signal, &(struct sigaction){.sa_handler = count_signal, .sa_flags = flags}, NULL); }
static void block(int signal) { syscall(SYS_rt_sigprocmask, SIG_BLOCK, BIT(signal), NULL, 8); }

// From now on a signal interrupts every wait.
static void keep_interrupting(int flags) {
    handle(SIGALRM, flags);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 2000}, {0, 2000}}, NULL);
}

static void *shared_page(void) { return mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0); }
