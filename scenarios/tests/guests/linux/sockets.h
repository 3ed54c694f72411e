// TCP, UDP and Unix sockets.

#define ROOM(value) &(value), &(socklen_t){sizeof(value)}
#define WHOLE(value) &(value), sizeof(value)

static struct sockaddr_in name_of(int socket) {
    struct sockaddr_in name;
    getsockname(socket, ROOM(name));
    return name;
}

// A socket at a loopback port, with this option on.
static int bound(int kind, int port, int option) {
    struct sockaddr_in address = {AF_INET, port, {htonl(INADDR_LOOPBACK)}};
    int made = MAKE(socket, AF_INET, kind, 0);
    if (option) CALL(setsockopt, made, SOL_SOCKET, option, &(int){1}, 4);
    CALL(bind, made, WHOLE(address));
    return made;
}

static int option(int socket, int level, int name) {
    int value = -1;
    CALL(getsockopt, socket, level, name, ROOM(value));
    return value;
}

static void tcp(void) {
    int listener = bound(SOCK_STREAM, 0, 0), near = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address, peer;
    MAKE(socket, AF_INET, SOCK_STREAM, IPPROTO_UDP);
    CALL(getsockname, listener, ROOM(address));
    CALL(bind, listener, WHOLE(address));
    CALL(bind, near, WHOLE(address));
    CALL(accept, listener, NULL, NULL);
    CALL(getpeername, near, ROOM(peer));
    CALL(read, near, bytes, 1);
    CALL(write, near, bytes, 1);
    CALL(shutdown, socket(AF_INET, SOCK_STREAM, 0), SHUT_WR);
    CALL(connect, near, &address, 3);
    CALL(connect, near, WHOLE(address));
    CALL(listen, listener, 8);
    CALL(connect, near, WHOLE(address));
    CALL(connect, near, WHOLE(address));
    CALL(listen, near, 8);
    int far = MAKE(accept, listener, ROOM(peer));
    CHECK(peer.sin_port == name_of(near).sin_port);
    CALL(getpeername, near, ROOM(peer));
    CHECK(memcmp(&peer, WHOLE(address)) == 0);
    CALL(read, far, bytes, 0);
    CALL(recvfrom, far, bytes, 9, MSG_DONTWAIT, NULL, NULL);
    CALL(sendto, near, "abc", 3, 0, WHOLE(address));
    CALL(sendmsg, near, &(struct msghdr){WHOLE(address), &(struct iovec){"abc", 3}, 1}, 0);
    CALL(recvfrom, far, bytes, 2, MSG_PEEK, NULL, NULL);
    struct msghdr all = {.msg_iov = &(struct iovec){bytes, sizeof bytes}, .msg_iovlen = 1};
    pid_t child = LATER(sendmsg(near, &all, 0));
    CALL(recvmsg, far, &all, MSG_WAITALL);
    status_of(child);
    CALL(shutdown, near, SHUT_WR);
    CALL(recvmsg, far, &all, MSG_WAITALL);
    CALL(read, far, bytes, 1);
    CALL(sendmsg, near, &all, 0);

    near = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    CALL(connect, near, WHOLE(address));
    SHOW(events(near, POLLOUT, -1));
    SHOW(option(near, SOL_SOCKET, SO_ERROR));
    CALL(connect, near, WHOLE(address));
    CALL(connect, near, WHOLE(address));
    CALL(accept4, listener, NULL, NULL, 1);
    far = MAKE(accept4, listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    CALL(fcntl, far, F_GETFL);
    CALL(write, near, "unread", 6);
    SHOW(events(far, POLLIN, -1));
    close(far);
    CHECK(events(near, POLLIN, -1) & POLLHUP);
    CALL(read, near, bytes, 1);
    CALL(write, near, bytes, 1);
    CALL(shutdown, near, SHUT_RDWR);
    CALL(getpeername, near, ROOM(peer));
}

static void options(void) {
    int made = socket(AF_INET, SOCK_STREAM, 0);
    int all[][3] = {
        {SOL_SOCKET, SO_KEEPALIVE, 5}, {SOL_SOCKET, SO_REUSEADDR, 2}, {SOL_SOCKET, SO_RCVBUF, 20000},
        {SOL_SOCKET, SO_SNDBUF, 20000}, {SOL_SOCKET, SO_TYPE, 2}, {SOL_SOCKET, SO_ERROR, 2},
        {SOL_SOCKET, SO_DOMAIN, 1}, {SOL_SOCKET, SO_PROTOCOL, 1}, {SOL_SOCKET, SO_ACCEPTCONN, 1},
        {SOL_TCP, TCP_NODELAY, 3}, {SOL_TCP, TCP_KEEPIDLE, 9}, {SOL_TCP, TCP_KEEPIDLE, 0},
        {SOL_TCP, TCP_KEEPINTVL, 9}, {SOL_TCP, TCP_KEEPINTVL, 60000}, {SOL_TCP, TCP_KEEPCNT, 3},
        {SOL_TCP, TCP_KEEPCNT, 128}, {SOL_TCP, TCP_USER_TIMEOUT, 500}, {SOL_TCP, TCP_USER_TIMEOUT, -1},
    };
    for (unsigned at = 0; at < sizeof all / sizeof *all; at++) {
        CALL(setsockopt, made, all[at][0], all[at][1], &all[at][2], 4);
        SHOW(option(made, all[at][0], all[at][1]));
    }
    CALL(setsockopt, made, SOL_SOCKET, SO_KEEPALIVE, "\1", 1);
    CALL(setsockopt, socket(AF_INET, SOCK_DGRAM, 0), SOL_TCP, TCP_NODELAY, &(int){1}, 4);
    made = bound(SOCK_STREAM, 0, 0);
    listen(made, 1);
    CALL(setsockopt, made, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 1000}, 16);
    CALL(accept, made, NULL, NULL);
}

static void shared_ports(void) {
    for (int kind = SOCK_STREAM; kind <= SOCK_DGRAM; kind++) {
        int first = bound(kind, 0, SO_REUSEPORT), served[2] = {0};
        struct sockaddr_in address = name_of(first);
        CALL(listen, first, 8);
        bound(kind, address.sin_port, SO_REUSEADDR);
        struct pollfd both[] = {{first, POLLIN}, {bound(kind, address.sin_port, SO_REUSEPORT), POLLIN}};
        CALL(listen, both[1].fd, 8);
        for (int round = 0; round < 50; round++) {
            if (round == 40) {
                CHECK(served[0] > 0 && served[1] > 0);
                close(first), both[0].fd = -1, served[1] = 0;
            }
            int client = socket(AF_INET, kind, 0);
            connect(client, WHOLE(address)), write(client, "x", 1), poll(both, 2, -1);
            int which = both[1].revents != 0;
            served[which] += read(kind == SOCK_STREAM ? accept(both[which].fd, NULL, NULL) : both[which].fd, bytes, 9);
        }
        SHOW(served[1]);
    }
    int one = bound(SOCK_STREAM, 0, SO_REUSEADDR), other = bound(SOCK_STREAM, name_of(one).sin_port, SO_REUSEADDR);
    CALL(listen, one, 1);
    CALL(listen, other, 1);
    close(one);
    CALL(listen, other, 1);
}

static void udp(void) {
    int server = bound(SOCK_DGRAM, 0, 0), client = bound(SOCK_DGRAM, 0, 0), waiting;
    struct sockaddr_in address = name_of(server), from;
    bound(SOCK_DGRAM, address.sin_port, 0);
    CALL(write, client, "x", 1);
    CALL(accept, server, NULL, NULL);
    CALL(sendto, client, bytes, 65508, 0, WHOLE(address));
    int sizes[] = {5, 0, 65507, 7};
    for (int at = 0; at < 4; at++) CALL(sendto, client, bytes, sizes[at], 0, WHOLE(address));
    CALL(recvfrom, server, bytes, 1, MSG_PEEK | MSG_TRUNC, ROOM(from));
    CHECK(from.sin_port == name_of(client).sin_port && from.sin_addr.s_addr == htonl(INADDR_LOOPBACK));
    ioctl(server, FIONREAD, &waiting);
    SHOW(waiting);
    for (int at = 0; at < 3; at++) CALL(read, server, bytes, sizeof bytes);
    struct msghdr message = {WHOLE(from), &(struct iovec){bytes, 2}, 1};
    CALL(recvmsg, server, &message, MSG_WAITALL);
    SHOW(message.msg_flags);
    SHOW(message.msg_namelen);
    SHOW(events(server, POLLIN | POLLOUT, 0));
    LATER(sendmsg(server, &message, 0));
    CALL(read, client, bytes, 9);
    CALL(getpeername, client, ROOM(from));
    // A socket that is connected to itself refuses all others.
    CALL(connect, server, WHOLE(address));
    CALL(connect, client, WHOLE(address));
    CALL(write, client, "x", 1);
    CALL(read, client, bytes, 9);
    CALL(write, client, "x", 1);
    CHECK(events(client, POLLIN, -1));
    SHOW(option(client, SOL_SOCKET, SO_ERROR));
    SHOW(events(client, POLLIN, 0));
    CALL(write, server, "own", 3);
    CALL(read, server, bytes, 9);
    CALL(connect, client, &(struct sockaddr){AF_UNSPEC}, 16);
    CALL(write, client, "x", 1);
}

static void unix_sockets(void) {
    struct sockaddr_un address = {AF_UNIX, "socket"};
    int listener = MAKE(socket, AF_UNIX, SOCK_STREAM, 0), near = socket(AF_UNIX, SOCK_STREAM, 0);
    CALL(connect, near, WHOLE(address));
    STAMPS(".", CALL(bind, listener, WHOLE(address)));
    CALL(connect, near, WHOLE(address));
    CALL(accept, listener, NULL, NULL);
    CALL(listen, listener, 0);
    LATER(connect(near, WHOLE(address)), write(near, "ab", 2));
    CALL(read, MAKE(accept, listener, NULL, NULL), bytes, 9);
    // The second one waits for room in the backlog.
    LATER(accept(listener, NULL, NULL));
    for (int count = 0; count < 2; count++) CALL(connect, socket(AF_UNIX, SOCK_STREAM, 0), WHOLE(address));
}
