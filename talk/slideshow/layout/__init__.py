"""The layout of a slide on the stage. `talk.slideshow.painting` is the entry point."""
