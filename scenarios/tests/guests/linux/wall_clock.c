// Waits for ten seconds from now in several ways, and prints how long each has taken on the monotonic clock.
#include "calls.h"

#include <semaphore.h>

#define TIMED(name, ...) LATER(__VA_ARGS__; printf("%s %.0f\n", name, (now(CLOCK_MONOTONIC) - begun) / 1e9), fflush(stdout))

static long read_timer(int flags, struct timespec time) {
    int timer = timerfd_create(CLOCK_REALTIME, 0);
    timerfd_settime(timer, flags, &(struct itimerspec){{0}, time}, NULL);
    return read(timer, bytes, 8);
}

int main(void) {
    long begun = now(CLOCK_MONOTONIC);
    struct timespec deadline = in_millis(CLOCK_REALTIME, 10000);
    sem_t semaphore;
    timer_t timer;
    TIMED("absolute", clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &deadline, NULL));
    TIMED("absolute", sem_init(&semaphore, 0, 0), sem_timedwait(&semaphore, &deadline));
    TIMED("absolute", read_timer(TFD_TIMER_ABSTIME, deadline));
    TIMED("absolute", handle(SIGALRM, 0), timer_create(CLOCK_REALTIME, NULL, &timer),
          timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){{0}, deadline}, NULL), pause());
    TIMED("relative", clock_nanosleep(CLOCK_REALTIME, 0, MS(10000), NULL));
    TIMED("relative", read_timer(0, *MS(10000)));
    TIMED(errno == ECANCELED ? "cancelled" : "absolute", read_timer(TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, deadline));
    while (wait(NULL) > 0) {}
}
