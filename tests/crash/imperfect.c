/* Preloaded by imperfect_machine.py. The directory $MACHINE controls it:
 *   clock    seconds that are added to the wall clock
 *   stall    while it exists, syncs, renames and removals of paths that contain its text do not return
 *   unread   the same for reads, and for opening existing files
 *   stalled  is created when that happens
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int open_control(const char *name, int flags) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("MACHINE"), name);
    return open(path, flags | O_CLOEXEC, 0600);
}

/* Returns whether the file exists and is not empty. */
static int read_control(const char *name, char text[static 256]) {
    int before = errno, file = open_control(name, O_RDONLY);
    ssize_t length = file < 0 ? 0 : read(file, text, 255);
    if (file >= 0) close(file);
    text[length > 0 ? length : 0] = 0;
    errno = before;
    return length > 0;
}

static void hold(const char *control, const char *path) {
    char text[256];
    while (read_control(control, text) && strstr(path, text)) {
        close(open_control("stalled", O_CREAT | O_WRONLY));
        usleep(20000);
    }
}

static void hold_on(const char *control, int file) {
    char link[64], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0) hold(control, path);
}

int fsync(int file) { hold_on("stall", file); return NEXT(fsync)(file); }
int fdatasync(int file) { hold_on("stall", file); return NEXT(fdatasync)(file); }
int unlink(const char *path) { hold("stall", path); return NEXT(unlink)(path); }
int rename(const char *from, const char *to) { hold("stall", from); return NEXT(rename)(from, to); }

ssize_t pread64(int file, void *buffer, size_t count, off64_t position) {
    hold_on("unread", file);
    return NEXT(pread64)(file, buffer, count, position);
}

int open64(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (!(flags & O_CREAT)) hold("unread", path);
    return NEXT(open64)(path, flags, mode);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    char text[256];
    int result = NEXT(clock_gettime)(clock, time);
    if (clock == CLOCK_REALTIME && read_control("clock", text)) time->tv_sec += atol(text);
    return result;
}
