// Runs each test in a process of its own. See calls.h.
#include "calls.h"

#include "files.h"
#include "processes.h"
#include "sockets.h"
#include "waiting.h"

static void (*const tests[])(void) = {
    data, names, attributes, times_of_files, locks, fifos,
    signals, signal_files, children, trapped_instructions, the_system, cpu_clocks,
    tcp, options, shared_ports, udp, unix_sockets,
    clocks, timers, polling, interruptions, futexes, mutexes, semaphores,
};

int main(void) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    umask(022);
    signal(SIGPIPE, SIG_IGN);
    for (unsigned test = 0; test < sizeof tests / sizeof *tests; test++) {
        int status = status_of(LATER(tests[test]()));
        CHECK(status == 0);
    }
}
