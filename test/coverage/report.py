#!/usr/bin/env python3
"""Summarizes the gcov data of a build.  Usage: report.py BUILD_DIRECTORY REPORT_DIRECTORY

Prints the share of lines and of error sites that ran, for each folder of src/, and writes:

    summary.txt                 the same table
    unreached_errors.txt        each ereport() or elog() of level ERROR or above that never ran
    unreached_functions.txt     each function that was never called
    unreached_lines.txt         each line that never ran
"""
import json
import re
import subprocess
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path

ERROR_SITE = re.compile(r'\b(ereport|elog)\((ERROR|FATAL|PANIC)\b')
MESSAGE = re.compile(r'(?:errmsg\w*\(|elog\(\w+,)\s*("(?:[^"\\]|\\.)*"|\w+)')


@dataclass(frozen=True, order=True)
class Line:
    path: str
    number: int
    function: str

    def __str__(self) -> str:
        return f'{self.path}:{self.number}: {self.function}()'


def read_counts(build: Path) -> tuple[dict[Line, bool], dict[Line, bool]]:
    """Returns whether each line ran, and whether each function did, by its first line."""
    notes = [str(path.relative_to(build)) for path in build.glob('src/**/*.gcno')]
    output = subprocess.run(['gcov', '--json-format', '--stdout', *notes],
                            cwd=build, check=True, stdout=subprocess.PIPE, text=True).stdout
    lines: dict[Line, bool] = defaultdict(bool)
    functions: dict[Line, bool] = defaultdict(bool)

    # An inline function appears once for each object file that uses it.
    for object_file in output.splitlines():
        for source in json.loads(object_file)['files']:
            path = source['file'].removeprefix('./')
            if not path.startswith('src/'):
                continue
            for line in source['lines']:
                lines[Line(path, line['line_number'], line['function_name'])] |= line['count'] > 0
            for function in source['functions']:
                functions[Line(path, function['start_line'], function['name'])] |= function['execution_count'] > 0
    return lines, functions


def summary(lines: dict[Line, bool], errors: dict[Line, bool]) -> list[str]:
    def area(line: Line) -> str:
        parts = line.path.split('/')
        return parts[1] if len(parts) > 2 else 'src'

    def column(sites: dict[Line, bool]) -> dict[str, str]:
        total = Counter(name for line in sites for name in (area(line), 'all'))
        reached = Counter(name for line in sites if sites[line] for name in (area(line), 'all'))
        return {name: f'{reached[name]:6} of {total[name]:5} {reached[name] / total[name]:6.1%}' for name in total}

    line_shares, error_shares = column(lines), column(errors)
    rows = [('area', 'lines', 'error sites')]
    rows += [(name, line_shares[name], error_shares.get(name, '-')) for name in [*sorted(set(map(area, lines))), 'all']]
    return ['{:12} {:>22}   {:>22}'.format(*row) for row in rows]


def main(build: Path, report: Path) -> None:
    lines, functions = read_counts(build)
    sources = {path: (build / path).read_text().split('\n') for path in {line.path for line in lines}}

    def text(line: Line) -> str:
        return sources[line.path][line.number - 1].strip()

    def message(line: Line) -> str:
        found = MESSAGE.search(' '.join(sources[line.path][line.number - 1:line.number + 5]))
        return found[1] if found else text(line)

    def unreached(sites: dict[Line, bool]) -> list[Line]:
        return sorted(line for line in sites if not sites[line])

    errors = {line: ran for line, ran in lines.items() if ERROR_SITE.search(text(line))}
    files = {
        'summary.txt': summary(lines, errors),
        'unreached_errors.txt': [f'{line} {message(line)}' for line in unreached(errors)],
        'unreached_functions.txt': [str(line) for line in unreached(functions)],
        'unreached_lines.txt': [f'{line} {text(line)}' for line in unreached(lines)],
    }
    for name, rows in files.items():
        (report / name).write_text(''.join(f'{row}\n' for row in rows))
    print(*files['summary.txt'], f'What did not run is listed in {report}.', sep='\n')


if __name__ == '__main__':
    main(Path(sys.argv[1]), Path(sys.argv[2]))
