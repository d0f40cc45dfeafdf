// With LD_PRELOAD, lets calls of the C library hang while a file exists in the folder $HANGS.
//
//   dns       each lookup of a name in .test; with slow-dns, it takes five seconds
//   stderr    each write to standard error
//   flushes   each flush
//   writes    each write to a write-ahead log
//   paths     each opening of a path that starts with the content of this file
//
// node.test has an address without a listener, and then 127.0.0.1. all.test has 127.0.0.2 to 127.0.0.4.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

// Whether the file exists, and `text` starts with its content.
static int applies(const char *name, const char *text) {
  char buffer[4096];
  snprintf(buffer, sizeof buffer, "%s/%s", getenv("HANGS"), name);
  int file = syscall(SYS_openat, AT_FDCWD, buffer, O_RDONLY);
  if (file < 0) return 0;
  ssize_t length = read(file, buffer, sizeof buffer);
  close(file);
  return length >= 0 && strncmp(text, buffer, length) == 0;
}

static void hang(const char *name, const char *text) {
  while (applies(name, text)) usleep(50000);
}

static int is_write_ahead_log(int file) {
  char link[32], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path);
  return length > 4 && memcmp(path + length - 4, ".log", 4) == 0;
}

ssize_t write(int file, const void *bytes, size_t count) {
  if (file == STDERR_FILENO) hang("stderr", "");
  else if (applies("writes", "") && is_write_ahead_log(file)) hang("writes", "");
  return syscall(SYS_write, file, bytes, count);
}

int fdatasync(int file) {
  hang("flushes", "");
  return syscall(SYS_fdatasync, file);
}

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = va_arg(rest, int);
  va_end(rest);
  hang("paths", path);
  return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int mkdir(const char *path, mode_t mode) {
  hang("paths", path);
  return syscall(SYS_mkdirat, AT_FDCWD, path, mode);
}

DIR *opendir(const char *path) {
  hang("paths", path);
  DIR *(*real)(const char *) = dlsym(RTLD_NEXT, "opendir");
  return real(path);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
  int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **) = dlsym(RTLD_NEXT, "getaddrinfo");
  static const char *const node[] = {"127.0.0.9", "127.0.0.1", NULL};
  static const char *const all[] = {"127.0.0.2", "127.0.0.3", "127.0.0.4", NULL};
  if (!name || !strstr(name, ".test")) return real(name, service, hints, found);
  hang("dns", "");
  if (applies("slow-dns", "")) sleep(5);
  for (const char *const *address = strcmp(name, "all.test") == 0 ? all : node; *address; address++) {
    if (real(*address, service, hints, found) != 0) abort();
    while (*found) found = &(*found)->ai_next;
  }
  return 0;
}
