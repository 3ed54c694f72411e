// Files: data, names, attributes, locks and FIFOs.

static struct stat about(const char *path) {
    struct stat result = {0};
    lstat(path, &result);
    return result;
}

// Prints which times of `path` the statement sets to now. The sleep outlasts a tick of the kernel's clock.
#define STAMPS(path, ...) do { \
    struct stat before = about(path); \
    while (now(CLOCK_REALTIME_COARSE) <= nanos(before.st_ctim)) usleep(1000); \
    long begun = now(CLOCK_REALTIME_COARSE); \
    __VA_ARGS__; \
    long ended = now(CLOCK_REALTIME); \
    usleep(100); \
    long modified = nanos(about(path).st_mtim), changed = nanos(about(path).st_ctim); \
    printf("%s: mtime %d, ctime %d\n", path, begun <= modified && modified <= ended, begun <= changed && changed <= ended); \
} while (0)

static void data(void) {
    struct iovec parts[] = {{"ab", 2}, {"cde", 3}}, room[] = {{bytes, 1}, {bytes + 1, 99}};
    int file, copy;
    STAMPS("data", file = MAKE(open, "data", O_RDWR | O_CREAT, 0666));
    STAMPS(".", copy = MAKE(creat, "copy", 0600));
    STAMPS("data", CALL(write, file, "123", 3));
    STAMPS("data", CALL(write, file, "", 0));
    STAMPS("data", CALL(writev, file, parts, 2));
    STAMPS("data", CALL(pwrite64, file, "x", 1, 1L));
    STAMPS("data", CALL(pwritev, file, parts, 2, 6L, 0L));
    CALL(pwrite64, file, "x", 1, -1L);
    int reader = MAKE(openat, AT_FDCWD, "data", O_RDONLY);
    STAMPS("data", CALL(write, reader, "x", 1));
    STAMPS("data", CALL(ftruncate, reader, 0L));
    CALL(readv, reader, room, 2);
    puts(bytes);
    CALL(read, reader, bytes, 1);
    CALL(read, 999, bytes, 1);
    STAMPS("copy", CALL(sendfile, copy, file, &(long){0}, 4));
    STAMPS("copy", CALL(copy_file_range, file, &(long){0}, copy, &(long){2}, 99L, 0));
    SHOW(about("copy").st_size);
    STAMPS("data", CALL(ftruncate, file, 5L));
    STAMPS("data", CALL(truncate, "data", 2L));
    CALL(truncate, "data", -1L);
    CALL(truncate, ".", 0L);
    STAMPS("data", CALL(fallocate, file, 0, 0L, 8192L));
    char *mapped = (char *)MAKE(mmap, NULL, 8192, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0L);
    MAKE(mmap, NULL, 8192, PROT_WRITE, MAP_SHARED, reader, 0L);
    mapped[4096] = 'm';
    CALL(msync, mapped, 8192, MS_SYNC);
    CALL(msync, mapped + 1, 1, MS_SYNC);
    CHECK(pread(reader, bytes, 1, 4096) == 1 && *bytes == 'm');
    STAMPS("data", file = MAKE(open, "data", O_WRONLY | O_TRUNC | O_APPEND | O_DSYNC));
    CALL(write, file, "12", 2);
    CALL(fcntl, file, F_GETFL);
    SHOW(about("data").st_size);
    MAKE(open, "data", O_WRONLY | O_CREAT | O_EXCL | O_TRUNC, 0600);
    MAKE(open, "none/data", O_WRONLY | O_CREAT, 0600);
    CALL(fsync, file);
    CALL(fsync, open(".", O_RDONLY));
    CALL(fsync, open(".", O_PATH));
    CALL(fdatasync, reader);
    CALL(fdatasync, open("/dev/null", O_WRONLY));
    CALL(syncfs, file);
    CALL(syncfs, 999);
    CALL(sync);
    CALL(readv, open("/dev/urandom", O_RDONLY), room, 2);
}

static void names(void) {
    STAMPS("d", CALL(mkdir, "d/", 0777));
    int d = open("d", O_RDONLY);
    STAMPS(".", CALL(mkdir, "d", 0777));
    STAMPS("d", CALL(mkdirat, d, "inner", 0700));
    STAMPS("d/a", CALL(mknod, "d/a", S_IFREG | 0600, 0));
    STAMPS("d", CALL(mknodat, d, "fifo", S_IFIFO | 0600, 0));
    STAMPS("d/a", CALL(link, "d/a", "d/b"));
    STAMPS("d", CALL(linkat, d, "a", d, "c", 0));
    CHECK(about("d/a").st_ino == about("d/c").st_ino && about("d/a").st_ino != about("d").st_ino);
    STAMPS("d", CALL(rename, "d/a", "d/b"));
    STAMPS("to-d", CALL(symlink, "d", "to-d"));
    STAMPS("d", CALL(symlinkat, "a", d, "to-a"));
    STAMPS("d/a", CALL(rename, "to-d/b", "d/moved"));
    STAMPS("d/inner", CALL(renameat, d, "moved", d, "inner/moved"));
    STAMPS("d", CALL(renameat2, d, "c", d, "fifo", RENAME_NOREPLACE));
    STAMPS("d", CALL(renameat2, d, "c", d, "fifo", RENAME_EXCHANGE));
    CALL(rmdir, "d/inner");
    STAMPS("d/a", CALL(unlink, "d/inner/moved"));
    STAMPS("d", CALL(rmdir, "d/inner"));
    STAMPS("d", CALL(unlinkat, d, "c", 0));
    CALL(unlinkat, d, "c", 0);

    struct stat by_path, by_file, of_link;
    struct statx extended;
    CALL(stat, "d/to-a", &by_path);
    CALL(fstat, open("d/a", O_RDONLY), &by_file);
    CHECK(memcmp(&by_path, &by_file, sizeof by_path) == 0);
    CALL(lstat, "d/to-a", &of_link);
    CALL(newfstatat, d, "to-a", &by_file, AT_SYMLINK_NOFOLLOW);
    CHECK(S_ISLNK(of_link.st_mode) && of_link.st_ino == by_file.st_ino);
    CALL(statx, d, "a", 0, STATX_BASIC_STATS, &extended);
    CHECK(extended.stx_ino == by_path.st_ino && extended.stx_ctime.tv_nsec == by_path.st_ctim.tv_nsec);
    SHOW(extended.stx_nlink);
    CALL(stat, "d/none", &by_path);
    CALL(stat, "d", NULL);
    struct statfs one, other;
    CALL(statfs, "d", &one);
    CALL(fstatfs, d, &other);
    CHECK(one.f_blocks == other.f_blocks && one.f_bavail <= one.f_blocks);
    CALL(statfs, "none", &one);
}

static void attributes(void) {
    int file = creat("f", 0600);
    symlink("f", "to-f");
    STAMPS("f", CALL(chmod, "to-f", 0640));
    STAMPS("f", CALL(fchmod, file, 0644));
    STAMPS("f", CALL(fchmodat, AT_FDCWD, "f", 0664));
    SHOW(about("f").st_mode);
    STAMPS("f", CALL(chown, "to-f", getuid(), -1));
    STAMPS("f", CALL(lchown, "to-f", getuid(), -1));
    STAMPS("f", CALL(fchown, file, getuid(), -1));
    STAMPS("to-f", CALL(fchownat, AT_FDCWD, "to-f", getuid(), -1, AT_SYMLINK_NOFOLLOW));
    // An access list, since tmpfs has no attributes for users before Linux 6.6: owner, group, mask, others.
    const char *name = "system.posix_acl_access";
    int list[] = {2, 0x60001, -1, 0x40004, -1, 0x40010, -1, 0x40020, -1};
    STAMPS("f", CALL(setxattr, "to-f", name, list, sizeof list, 0));
    STAMPS("f", CALL(removexattr, "to-f", name));
    STAMPS("f", CALL(lsetxattr, "f", name, list, sizeof list, 0));
    STAMPS("f", CALL(lremovexattr, "f", name));
    STAMPS("f", CALL(fsetxattr, file, name, list, sizeof list, 0));
    STAMPS("f", CALL(fremovexattr, file, name));
}

static void times_of_files(void) {
    int file = creat("t", 0600);
#define SETS(...) STAMPS("t", __VA_ARGS__); SHOW(nanos(about("t").st_atim)); SHOW(nanos(about("t").st_mtim))
    SETS(CALL(utime, "t", (long[]){1, 2}));
    SETS(CALL(utimes, "t", (long[]){3, 4, 5, 6}));
    SETS(CALL(futimesat, AT_FDCWD, "t", (long[]){7, 8, 2100000000, 9}));
    SETS(CALL(utimensat, file, NULL, (long[]){0, UTIME_OMIT, 10, 11}, 0));
    SETS(CALL(utimensat, file, NULL, (long[]){0, UTIME_OMIT, 0, UTIME_OMIT}, 0));
    STAMPS("t", CALL(utimensat, AT_FDCWD, "t", (long[]){1, 1, 0, UTIME_NOW}, 0));
    STAMPS("t", CALL(utimensat, AT_FDCWD, "t", NULL, 0));
}

static void locks(void) {
    int one = creat("lock", 0600), other = open("lock", O_WRONLY);
    CALL(flock, one, LOCK_EX);
    CALL(flock, other, LOCK_EX | LOCK_NB);
    LATER(flock(one, LOCK_UN));
    CALL(flock, other, LOCK_EX);
    CALL(fcntl, one, F_OFD_SETLKW, &(struct flock){F_WRLCK});
    CALL(fcntl, other, F_SETLK, &(struct flock){F_WRLCK});
    LATER(fcntl(one, F_OFD_SETLK, &(struct flock){F_UNLCK}));
    CALL(fcntl, other, F_SETLKW, &(struct flock){F_WRLCK});
}

static void fifos(void) {
    mkfifo("fifo", 0600);
    MAKE(open, "fifo", O_WRONLY | O_NONBLOCK);
    int end = MAKE(open, "fifo", O_RDONLY | O_NONBLOCK), lowest = end;
    fcntl(end, F_SETFL, 0);
    CALL(read, end, bytes, 1);
    close(MAKE(open, "fifo", O_WRONLY));
    close(end);
    pid_t child = LATER(_exit(read(open("fifo", O_RDONLY), bytes, 9)));
    end = MAKE(open, "fifo", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    CHECK(end == lowest);
    CALL(fcntl, end, F_GETFL);
    CALL(fcntl, end, F_GETFD);
    CALL(write, end, "abc", 3);
    SHOW(status_of(child));
    CALL(write, end, "abc", 3);
    close(end);
    // A reader counts while it waits, and gets the data even if the writer and the name are gone at once.
    child = LATER(while ((end = open("fifo", O_WRONLY | O_NONBLOCK)) < 0) usleep(1000); unlink("fifo"); write(end, "de", 2));
    end = MAKE(open, "fifo", O_RDONLY);
    CALL(read, end, bytes, 9);
    CALL(read, end, bytes, 9);
    mkfifo("fifo", 0600);
    keep_interrupting(0);
    MAKE(open, "fifo", O_RDONLY);
    MAKE(open, "fifo", O_WRONLY);
    MAKE(open, "fifo", O_RDWR);
}
