"""Keeps the names of earlier releases working, with a DeprecationWarning.

The tables in this package list what has changed. Current modules contain no compatibility code.

- `old_imports.tsv` has a row for each module that moved or lost names. The columns are the old path,
  the module that has its contents now (`-` for a package without contents), and then
  `old=module:new` for each name that is elsewhere or has been renamed.
- `old_arguments.tsv` has a row for each function or class whose parameters, fields or methods have
  been renamed. The columns are the old path as `module:name`, and then `old=new` for each rename.
  `old()=new` renames only a parameter, and `old=-` accepts a parameter and ignores it.
- `restored_names.tsv` has a row for each name that needs more than a rename. `restore` describes it.
- `shared_names.tsv` has a row for each current module with names that old programs use differently.
  The columns are the module and the names. `shim._share` describes the effect.
- `old_pages.tsv` has a row for each page of the manual that moved, and for each group of headings
  that moved or were removed. The columns are the page, the address that replaced it, and the anchors
  of the headings, if any. `help` and the site read it through `tui.cli.manual_pages`.

`shim` is the import hook. At start-up, it loads only `tables` and `aliases`. The other modules,
including the adapters here, in `tui.compat` and in `talk.compat`, are loaded when a program first
uses an old name. `name_clash` warns if a package hides a module of the program.

Invariants
----------

- An alias never replaces a current name. A collision fails the import or
  tests/compat/test_collisions.py.
"""
