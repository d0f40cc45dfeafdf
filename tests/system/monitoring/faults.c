// With LD_PRELOAD, changes the clocks of one process and slows its disk. The test sets the values in the file $FAULTS_FILE at any time.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile struct {
  int64_t clock_ahead_s; // Added to the time of day.
  int64_t skipped_s;     // Added to the time of day and the uptime, as if this time had passed.
  int64_t flush_ms;      // Added to each flush of the write-ahead log.
  int64_t has_no_links;  // If not 0, hard links fail, as on some network file systems.
} *faults;

__attribute__((constructor)) static void map_faults(void) {
  const char *path = getenv("FAULTS_FILE");
  int file = path ? open(path, O_RDONLY) : -1;
  void *mapped = mmap(NULL, sizeof *faults, PROT_READ, MAP_SHARED, file, 0);
  if (mapped == MAP_FAILED) abort();
  close(file);
  faults = mapped;
}

// No dlsym: it allocates, and the allocator reads the clock.
int clock_gettime(clockid_t clock, struct timespec *now) {
  int status = syscall(SYS_clock_gettime, clock, now);
  if (status != 0 || !faults) return status;
  if (clock == CLOCK_REALTIME) now->tv_sec += faults->clock_ahead_s + faults->skipped_s;
  if (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME) now->tv_sec += faults->skipped_s;
  return 0;
}

static int is_write_ahead_log(int file) {
  char link[32], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path);
  return length > 4 && memcmp(path + length - 4, ".log", 4) == 0;
}

int fdatasync(int file) {
  int64_t ms = faults ? faults->flush_ms : 0;
  if (ms > 0 && is_write_ahead_log(file)) nanosleep(&(struct timespec){ms / 1000, ms % 1000 * 1000000}, NULL);
  return syscall(SYS_fdatasync, file);
}

int linkat(int from_folder, const char *from, int to_folder, const char *to, int flags) {
  if (!faults || !faults->has_no_links) return syscall(SYS_linkat, from_folder, from, to_folder, to, flags);
  errno = EPERM;
  return -1;
}
